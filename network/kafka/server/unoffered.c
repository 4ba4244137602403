/* unoffered.c - a row's steps read the request and write the reply. Each step is one character. */
#include "network/kafka/server/unoffered.h"

#include "service/base/invariant.h"

/* These steps skip a field of the request. */
#define SKIP_8 "1"
#define SKIP_16 "2"
#define SKIP_32 "4"
#define SKIP_64 "8"
#define SKIP_STRING "s"
#define SKIP_BYTES "b"

/* These copy a field from the request to the reply. */
#define NAME "S"
#define INDEX "I"

/* These write a field of the reply. */
#define THROTTLE "T"
#define CODE "E"
#define MESSAGE "M"
#define NO_ITEMS "A"
#define NO_STRING "N"
#define NO_BYTES "B"
#define UNKNOWN_16 "x"
#define UNKNOWN_32 "y"
#define UNKNOWN_64 "z"

/* The steps run for each element of an array of the request. Only a struct ends with tagged fields. */
#define FOR_STRUCTS(steps) "(" steps ")"
#define FOR_VALUES(steps) "{" steps ")"

/* An array of the reply, and one of its elements. */
#define ARRAY(steps) "<" steps ")"
#define ITEM(steps) steps "+"

/* Most arrays of a reply have an element for each element of the request's. */
#define EACH_STRUCT(steps) ARRAY(FOR_STRUCTS(ITEM(steps)))
#define EACH_VALUE(steps) ARRAY(FOR_VALUES(ITEM(steps)))

#define PARTITIONS(outcome) EACH_STRUCT(NAME EACH_VALUE(INDEX outcome))
#define SKIP_PRODUCER SKIP_64 SKIP_16
#define SKIP_OLD_ACL SKIP_8 SKIP_STRING SKIP_STRING SKIP_STRING SKIP_8 SKIP_8
#define SKIP_ACL SKIP_8 SKIP_STRING SKIP_8 SKIP_STRING SKIP_STRING SKIP_8 SKIP_8
#define TXN_OFFSETS(member, epoch)                                                                                     \
    SKIP_STRING SKIP_STRING SKIP_PRODUCER member THROTTLE EACH_STRUCT(                                                 \
        NAME EACH_STRUCT(INDEX SKIP_64 epoch SKIP_STRING CODE))
#define EPOCHS(known_epochs, found_epoch) EACH_STRUCT(NAME EACH_STRUCT(CODE INDEX known_epochs found_epoch UNKNOWN_64))
#define NO_PRINCIPAL NO_STRING NO_STRING
#define NO_TOKEN UNKNOWN_64 UNKNOWN_64 UNKNOWN_64 NO_STRING NO_BYTES

static const struct kafka_refusal empty = {KAFKA_E_NONE, NULL};
static const struct kafka_refusal transactions = {KAFKA_E_TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
                                                  "walrus has no transactions"};
static const struct kafka_refusal acls = {KAFKA_E_SECURITY_DISABLED, "walrus has no ACLs; use 'walrus credential'"};
static const struct kafka_refusal tokens = {KAFKA_E_DELEGATION_TOKEN_AUTH_DISABLED, "walrus has no delegation tokens"};
static const struct kafka_refusal users = {KAFKA_E_UNSUPPORTED_VERSION,
                                           "walrus stores no SCRAM users; use 'walrus credential'"};
static const struct kafka_refusal placement = {KAFKA_E_UNSUPPORTED_VERSION,
                                               "walrus places partitions and leaders itself; use 'walrus cluster'"};
static const struct kafka_refusal members = {KAFKA_E_UNSUPPORTED_VERSION,
                                             "walrus has no Kafka controller; use 'walrus cluster'"};
static const struct kafka_refusal quotas = {KAFKA_E_UNSUPPORTED_VERSION, "walrus has no client quotas"};
static const struct kafka_refusal epochs = {KAFKA_E_UNSUPPORTED_VERSION, "walrus has no leader epochs"};
static const struct kafka_refusal producers = {KAFKA_E_UNSUPPORTED_VERSION, "walrus does not list producers"};

static const struct kafka_unoffered calls[] = {
    {23, {"OffsetForLeaderEpoch", 0, 0, 4}, &epochs, EPOCHS(SKIP_32, "")},
    {23, {"OffsetForLeaderEpoch", 1, 1, 4}, &epochs, EPOCHS(SKIP_32, UNKNOWN_32)},
    {23, {"OffsetForLeaderEpoch", 2, 2, 4}, &epochs, THROTTLE EPOCHS(SKIP_32 SKIP_32, UNKNOWN_32)},
    {23, {"OffsetForLeaderEpoch", 3, 4, 4}, &epochs, SKIP_32 THROTTLE EPOCHS(SKIP_32 SKIP_32, UNKNOWN_32)},
    {24, {"AddPartitionsToTxn", 0, 3, 3}, &transactions, SKIP_STRING SKIP_PRODUCER THROTTLE PARTITIONS(CODE)},
    {25, {"AddOffsetsToTxn", 0, 4, 3}, &transactions, THROTTLE CODE},
    {26, {"EndTxn", 0, 4, 3}, &transactions, THROTTLE CODE},
    {28, {"TxnOffsetCommit", 0, 1, 3}, &transactions, TXN_OFFSETS("", "")},
    {28, {"TxnOffsetCommit", 2, 2, 3}, &transactions, TXN_OFFSETS("", SKIP_32)},
    {28, {"TxnOffsetCommit", 3, 4, 3}, &transactions, TXN_OFFSETS(SKIP_32 SKIP_STRING SKIP_STRING, SKIP_32)},
    {29, {"DescribeAcls", 0, 3, 2}, &acls, THROTTLE CODE MESSAGE NO_ITEMS},
    {30, {"CreateAcls", 0, 0, 2}, &acls, THROTTLE EACH_STRUCT(SKIP_OLD_ACL CODE MESSAGE)},
    {30, {"CreateAcls", 1, 3, 2}, &acls, THROTTLE EACH_STRUCT(SKIP_ACL CODE MESSAGE)},
    {31, {"DeleteAcls", 0, 0, 2}, &acls, THROTTLE EACH_STRUCT(SKIP_OLD_ACL CODE MESSAGE NO_ITEMS)},
    {31, {"DeleteAcls", 1, 3, 2}, &acls, THROTTLE EACH_STRUCT(SKIP_ACL CODE MESSAGE NO_ITEMS)},
    {34,
     {"AlterReplicaLogDirs", 0, 2, 2},
     &placement,
     THROTTLE ARRAY(FOR_STRUCTS(SKIP_STRING FOR_STRUCTS(ITEM(NAME EACH_VALUE(INDEX CODE)))))},
    {38, {"CreateDelegationToken", 0, 2, 2}, &tokens, CODE NO_PRINCIPAL NO_TOKEN THROTTLE},
    {38, {"CreateDelegationToken", 3, 3, 2}, &tokens, CODE NO_PRINCIPAL NO_PRINCIPAL NO_TOKEN THROTTLE},
    {39, {"RenewDelegationToken", 0, 2, 2}, &tokens, CODE UNKNOWN_64 THROTTLE},
    {40, {"ExpireDelegationToken", 0, 2, 2}, &tokens, CODE UNKNOWN_64 THROTTLE},
    {41, {"DescribeDelegationToken", 0, 3, 2}, &tokens, CODE NO_ITEMS THROTTLE},
    {43, {"ElectLeaders", 0, 0, 2}, &placement, THROTTLE PARTITIONS(CODE MESSAGE)},
    {43, {"ElectLeaders", 1, 2, 2}, &placement, SKIP_8 THROTTLE CODE PARTITIONS(CODE MESSAGE)},
    {45, {"AlterPartitionReassignments", 0, 0, 0}, &placement, THROTTLE CODE MESSAGE NO_ITEMS},
    {46, {"ListPartitionReassignments", 0, 0, 0}, &empty, THROTTLE CODE MESSAGE NO_ITEMS},
    {48, {"DescribeClientQuotas", 0, 1, 1}, &empty, THROTTLE CODE MESSAGE NO_ITEMS},
    {49,
     {"AlterClientQuotas", 0, 1, 1},
     &quotas,
     THROTTLE EACH_STRUCT(CODE MESSAGE EACH_STRUCT(NAME NAME) FOR_STRUCTS(SKIP_STRING SKIP_64 SKIP_8))},
    {50, {"DescribeUserScramCredentials", 0, 0, 0}, &users, THROTTLE CODE MESSAGE NO_ITEMS},
    {51,
     {"AlterUserScramCredentials", 0, 0, 0},
     &users,
     THROTTLE ARRAY(FOR_STRUCTS(ITEM(NAME SKIP_8 CODE MESSAGE))
                        FOR_STRUCTS(ITEM(NAME SKIP_8 SKIP_32 SKIP_BYTES SKIP_BYTES CODE MESSAGE)))},
    {55, {"DescribeQuorum", 0, 1, 0}, &members, CODE NO_ITEMS},
    {55, {"DescribeQuorum", 2, 2, 0}, &members, CODE MESSAGE NO_ITEMS NO_ITEMS},
    {57, {"UpdateFeatures", 0, 1, 0}, &members, THROTTLE CODE MESSAGE NO_ITEMS},
    {61, {"DescribeProducers", 0, 0, 0}, &producers, THROTTLE PARTITIONS(CODE MESSAGE NO_ITEMS)},
    {64, {"UnregisterBroker", 0, 0, 0}, &members, THROTTLE CODE MESSAGE},
    {65,
     {"DescribeTransactions", 0, 0, 0},
     &transactions,
     THROTTLE EACH_VALUE(CODE NAME NO_STRING UNKNOWN_32 UNKNOWN_64 UNKNOWN_64 UNKNOWN_16 NO_ITEMS)},
    {66, {"ListTransactions", 0, 1, 0}, &empty, THROTTLE CODE NO_ITEMS NO_ITEMS},
};

const struct kafka_unoffered *kafka_unoffered_find(int key, int version)
{
    if (kafka_api_of(key) != NULL)
        return NULL;
    for (size_t i = 0; i < sizeof calls / sizeof *calls; i++) {
        if (calls[i].key == key && version >= calls[i].api.first_version && version <= calls[i].api.last_version)
            return &calls[i];
    }
    return NULL;
}

static void run_field(char step, const struct kafka_refusal *refusal, struct kafka_request *request)
{
    struct kafka_reader *in = &request->in;
    struct kafka_writer *out = &request->out;
    switch (step) {
    case 's':
        (void)kafka_get_string(in);
        break;
    case 'b':
        (void)kafka_get_bytes(in);
        break;
    case 'S':
        kafka_put_string(out, kafka_get_string(in));
        break;
    case 'I':
        kafka_put_i32(out, kafka_get_i32(in));
        break;
    case 'T':
        kafka_put_i32(out, 0);
        break;
    case 'E':
        kafka_put_i16(out, refusal->error);
        break;
    case 'M':
        kafka_put_text(out, refusal->message);
        break;
    case 'A':
        kafka_put_array(out, 0);
        break;
    case 'N':
        kafka_put_text(out, "");
        break;
    case 'B':
        kafka_put_bytes(out, (struct walrus_slice){"", 0});
        break;
    case 'x':
        kafka_put_i16(out, -1);
        break;
    case 'y':
        kafka_put_i32(out, -1);
        break;
    case 'z':
        kafka_put_i64(out, -1);
        break;
    default:
        INVARIANT(step >= '1' && step <= '8');
        (void)wire_take(&in->wire, (size_t)(step - '0'));
    }
}

static bool opens_array(char step)
{
    return step == '(' || step == '{' || step == '<';
}

/* The step after the one at `step`, and after all that it encloses. */
static const char *next_step(const char *step)
{
    int depth = 0;
    do {
        depth += opens_array(*step) - (*step == ')');
        step++;
    } while (depth > 0);
    return step;
}

/* Runs the steps up to the end of their array or row. Returns how many elements they have added to the reply's array.
 */
static size_t run_steps(const char *steps, const struct kafka_refusal *refusal, struct kafka_request *request)
{
    size_t items = 0;
    for (const char *step = steps; *step != '\0' && *step != ')'; step = next_step(step)) {
        if (*step == '<') {
            size_t mark = kafka_begin_length(&request->out);
            kafka_end_length(&request->out, mark, run_steps(step + 1, refusal, request));
        } else if (opens_array(*step)) {
            for (int32_t left = kafka_get_array(&request->in); left > 0 && !request->in.wire.failed; left--) {
                items += run_steps(step + 1, refusal, request);
                if (*step == '(')
                    kafka_get_tags(&request->in);
            }
        } else if (*step == '+') {
            kafka_put_tags(&request->out);
            items++;
        } else {
            run_field(*step, refusal, request);
        }
    }
    return items;
}

void kafka_unoffered_answer(const struct kafka_unoffered *call, struct kafka_request *request)
{
    (void)run_steps(call->steps, call->refusal, request);
    kafka_put_tags(&request->out);
    if (call->refusal->error != KAFKA_E_NONE)
        kafka_log_refusal(request, "%s: %s", call->api.name, call->refusal->message);
}

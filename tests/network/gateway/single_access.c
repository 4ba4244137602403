/* Who owns what a remote user creates, and which requests a credential may send. See docs/credentials.md. */
#include <sys/stat.h>

#include "network/remote/gateway/access.h"
#include "tests/network/gateway/single_server.h"

#define USER 1000
#define USERS_GROUP 1001
#define OWNER 2000
#define OWNERS_GROUP 2001

static const struct credential user = {.name = "user", .rights = RIGHT_ANY, .uid = USER, .gid = USERS_GROUP};

static void give_to_owner(const char *name, uint32_t mode)
{
    const struct walrus_attributes attributes = {.mode = mode, .uid = OWNER, .gid = OWNERS_GROUP};
    OK(service_change_attributes(server.service, name, 0, &attributes,
                                 WALRUS_SET_MODE | WALRUS_SET_UID | WALRUS_SET_GID, &server.error));
}

/* The client asks for root as the owner. */
static void expect_owner(const struct credential *credential, enum mutation_kind kind, const char *name, uint32_t uid,
                         uint32_t gid)
{
    struct mutation create = {kind, .name = name, .has_settings = true, .settings.attributes.mode = 0600};
    OK(access_check(server.service, credential, kind, &create, &server.error));
    assert_int_equal(create.settings.attributes.uid, uid);
    assert_int_equal(create.settings.attributes.gid, gid);
}

static void a_user_owns_what_it_creates(void **state)
{
    struct credential without_group = user;
    (void)state;
    without_group.gid = CREDENTIAL_NO_ID;
    give_to_owner("", 0777);
    expect_owner(&user, MUTATION_TOPIC_CREATE, "new", USER, USERS_GROUP);
    expect_owner(&without_group, MUTATION_NAMESPACE_CREATE, "new", USER, USER);
    give_to_owner("", S_ISGID | 0777);
    expect_owner(&user, MUTATION_TOPIC_CREATE, "new", USER, OWNERS_GROUP);
}

static void a_partition_belongs_to_the_owner_of_its_topic(void **state)
{
    char first[WALRUS_NAME_MAX + 1];
    char second[WALRUS_NAME_MAX + 1];
    (void)state;
    (void)split_topic_name("parts", first);
    (void)split_topic_name("parts", second);
    second[strlen(second) - 1] = '1';
    give_to_owner("", 0777);
    OK(service_partitions_create(server.service, "parts", &(struct walrus_attributes){.mode = 0777}, 2, &server.error));
    give_to_owner("parts", 0777);
    expect_owner(&user, MUTATION_NAMESPACE_CREATE, "parts", OWNER, OWNERS_GROUP); /* the copy on another shard */
    expect_owner(&user, MUTATION_TOPIC_CREATE, first, USER, OWNERS_GROUP);

    service_topic_close(local_open(first));
    give_to_owner(first, 0666);
    expect_owner(&user, MUTATION_TOPIC_CREATE, second, OWNER, OWNERS_GROUP);
    give_to_owner(first, 0644);
    expect_owner(&user, MUTATION_TOPIC_CREATE, second, USER, USERS_GROUP);
}

static void a_user_creates_parents_only_where_it_may(void **state)
{
    struct walrus_node node;
    (void)state;
    give_to_owner("", 0755);
    assert_int_equal(access_create_parents(server.service, &user, "x/y/z", &server.error), WALRUS_E_PERMISSION);
    assert_int_equal(service_lookup(server.service, "x", &node, NULL), WALRUS_E_NOT_FOUND);
    give_to_owner("", 0777);
    OK(access_create_parents(server.service, &user, "x/y/z", &server.error));
    OK(service_lookup(server.service, "x/y", &node, &server.error));
    assert_int_equal(node.attributes.uid, USER);
    assert_int_equal(node.attributes.mode & 0777, 0755);
}

static void only_a_restorer_chooses_the_time_of_a_directory(void **state)
{
    const struct credential writer = {.name = "writer", .rights = RIGHT_WRITE, .uid = CREDENTIAL_NO_ID};
    const struct credential admin = {.name = "admin", .rights = RIGHT_ANY, .uid = CREDENTIAL_NO_ID};
    struct mutation create = {MUTATION_NAMESPACE_CREATE, .name = "new", .partitions = 2};
    (void)state;
    give_to_owner("", 0777);
    OK(access_check(server.service, &writer, create.kind, &create, &server.error));
    create.namespace_ns = UINT64_MAX;
    assert_int_equal(access_check(server.service, &writer, create.kind, &create, &server.error), WALRUS_E_PERMISSION);
    assert_int_equal(access_check(server.service, &user, create.kind, &create, &server.error), WALRUS_E_PERMISSION);
    OK(access_check(server.service, &admin, create.kind, &create, &server.error));
}

static void a_named_request_needs_its_right(void **state)
{
    static const struct {
        const char *name;
        unsigned rights;
        bool allows_uid;
    } requests[] = {{"cluster.status", RIGHT_READ, true},
                    {"backup.begin", RIGHT_READ, false},
                    {"directory.find", RIGHT_ANY, true},
                    {"directory.list", RIGHT_ANY, true},
                    {"directory.assign", RIGHT_WRITE | RIGHT_ADMIN, true},
                    {"directory.retire", 0, false},
                    {"cluster.remove", RIGHT_ADMIN, false},
                    {"credential.revoke", RIGHT_ADMIN, false}};
    static const unsigned rights[] = {RIGHT_READ, RIGHT_WRITE, RIGHT_ADMIN};
    static const uint32_t uids[] = {CREDENTIAL_NO_ID, 0, USER};
    (void)state;
    for (size_t i = 0; i < sizeof requests / sizeof requests[0]; i++) {
        for (size_t kind = 0; kind < 9; kind++) {
            const struct credential credential = {.rights = rights[kind % 3], .uid = uids[kind / 3]};
            const bool may_ask =
                (credential.rights & requests[i].rights) != 0 && (credential.uid != USER || requests[i].allows_uid);
            assert_int_equal(
                access_check_request(&credential, requests[i].name, (struct wire_reader){}, &server.error) == WALRUS_OK,
                may_ask);
        }
    }
}

/* The directory keeps its own state in names. */
static void no_client_reaches_the_names_of_the_directory(void **state)
{
    const struct mutation named = {.name = "name", .count = 1};
    (void)state;
    for (unsigned number = 1; number < OPERATIONS_END; number++) {
        const enum operation_route route = operation_of(number)->route;
        if (route == ROUTE_NAME || route == ROUTE_NEW_NAME || route == ROUTE_NAMESPACE || route == ROUTE_HANDLE ||
            route == ROUTE_BATCH || route == ROUTE_ALL || route == ROUTE_ID)
            assert_false(access_is_for_directory(number, &named));
    }
}

int run_access_tests(void)
{
    const struct CMUnitTest access[] = {
        SERVER_TEST(a_user_owns_what_it_creates),
        SERVER_TEST(a_partition_belongs_to_the_owner_of_its_topic),
        SERVER_TEST(a_user_creates_parents_only_where_it_may),
        SERVER_TEST(only_a_restorer_chooses_the_time_of_a_directory),
        cmocka_unit_test(a_named_request_needs_its_right),
        cmocka_unit_test(no_client_reaches_the_names_of_the_directory),
    };
    return cmocka_run_group_tests(access, NULL, NULL);
}

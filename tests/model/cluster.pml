/*
 * cluster.pml - network/cluster/machine: forwarding, retries, topic segments and claims.
 *
 * Raft is assumed: one leader at a time puts chunks into one order, which every replica applies. So both replicas apply
 * a chunk in the same step, and its sender hears of that later. A chunk on its way can be lost, overtaken, or proposed
 * again by a later leader. Node 1 can restart, and its replica can be replaced by an image at any time.
 *
 * What must hold:
 *  - the replicas agree on entries, segments, sessions and cursors;
 *  - a command applies once, whole, and in its session's order, and a PUT that was answered is in the topic;
 *  - a segment is sealed at exactly SIZE entries, by the leader that wrote its last one, and never changes afterwards;
 *  - the cursor stays inside the topic, and only the holder of an entry finishes it, once;
 *  - in the end every command is answered, leadership has moved on from a sealer, and no ended run holds an entry.
 *
 * The reference requires one writer for each segment. Here an election can change the writer of the open segment, so
 * the rule is one writer at a time, which is Raft's.
 */
#ifndef FAULTS
#define FAULTS 2 /* elections, restarts, releases and expiries, together; repeats and losses are unlimited */
#endif
#define SIZE 2
#define WINDOW 2
#define CHUNKS 4
#define ENTRIES 4
#define RUNS 3 /* run 0 is node 0's; runs 1 and 2 are node 1's, before and after its restart */
#define NODE(run) (run > 0 -> 1 : 0)
#define NONE 9

mtype = { PART, PUT, TAKE, ACK, NEW, HELD, WAITING, DONE };

/* Node 0 sends PUT, TAKE, ACK, PUT. Node 1 sends a PUT in two chunks, TAKE and ACK. */
#define KIND0(serial) (serial == 2 -> TAKE : (serial == 3 -> ACK : PUT))
#define KIND1(serial) (serial == 1 -> PART : (serial == 2 -> PUT : (serial == 3 -> TAKE : ACK)))
#define KIND(run, serial) (run == 0 -> KIND0(serial) : KIND1(serial))
#define SLOT(run, serial) (run * CHUNKS + serial - 1)

typedef Replica {
    byte session[2] = NONE; /* the latest run of each node */
    byte serial[2];
    bool partial[2];
    byte count;
    byte entry[ENTRIES]; /* the slot of its PUT */
    byte sealed;
    byte sealer[ENTRIES / SIZE];
    byte position;
    mtype standing[ENTRIES] = NEW;
    byte holder[ENTRIES];
};
Replica replica[2];

byte cut[RUNS]; /* chunks that each run has sent */
/* The outbox of each node's current run. */
byte current[2], passed[2];
bool lost[2]; /* what it has sent will not arrive unless it is sent again */

bool calm; /* from now on nothing goes wrong, so the model comes to an end */
byte taken[RUNS] = NONE; /* the result of the run's TAKE, which its ACK names */
byte leader;
bool must_rotate;
byte faults = FAULTS;

/* Only for the checks. */
bool is_in_topic[RUNS * CHUNKS];
byte last_taker[ENTRIES] = NONE;

hidden byte i, r, node, ended, found;

#define R replica[r]

inline give_back(of_run)
{
    for (i : 0 .. ENTRIES - 1) {
        if
        :: R.standing[i] == HELD && (of_run == NONE || R.holder[i] == of_run) -> R.standing[i] = WAITING; R.holder[i] = 0
        :: else
        fi
    }
}

inline seal()
{
    R.sealer[R.sealed] = leader;
    R.sealed++;
    must_rotate = true
}

inline append(from, serial)
{
    assert(from == 0 || R.partial[1]);
    R.partial[NODE(from)] = false;
    for (i : 0 .. ENTRIES - 1) {
        assert(i >= R.count || R.entry[i] / CHUNKS != from || R.entry[i] < SLOT(from, serial))
    }
    assert(R.count < (R.sealed + 1) * SIZE); /* nothing is written past the open segment */
    R.entry[R.count] = SLOT(from, serial);
    R.count++;
    is_in_topic[SLOT(from, serial)] = true;
#ifndef BUG_SEAL_BY_MONITOR
    if
    :: R.count % SIZE == 0 -> seal()
    :: else
    fi
#endif
}

inline take(from)
{
    found = NONE;
    for (i : 0 .. ENTRIES - 1) {
        if
        :: found == NONE && R.standing[i] == WAITING -> found = i
        :: else
        fi
    }
    if
    :: found == NONE && R.position < R.count -> found = R.position; R.position++
    :: else
    fi;
    if
    :: found != NONE -> R.standing[found] = HELD; R.holder[found] = from; last_taker[found] = from
    :: else
    fi;
    taken[from] = found
}

inline acknowledge(from)
{
    if
#ifdef BUG_LATE_ACK
    :: taken[from] != NONE && R.standing[taken[from]] == HELD ->
#else
    :: taken[from] != NONE && R.standing[taken[from]] == HELD && R.holder[taken[from]] == from ->
#endif
        assert(last_taker[taken[from]] == from);
        R.standing[taken[from]] = DONE
    :: else
    fi
}

/* admit() and run_stream() of machine.c, on replica r. */
inline apply(from, number)
{
    node = NODE(from);
    if
#ifdef BUG_OLD_RUN_RETURNS
    :: number == 1 && R.session[node] != from ->
#else
    :: number == 1 && (R.session[node] == NONE || R.session[node] < from) ->
#endif
        ended = R.session[node];
        R.session[node] = from;
        R.serial[node] = 0;
        R.partial[node] = false;
#ifndef BUG_ENDED_RUN_KEEPS_CLAIMS
        if
        :: ended != NONE -> give_back(ended)
        :: else
        fi
#endif
    :: else
    fi;
    if
#if defined(BUG_REPEAT_APPLIES)
    :: R.session[node] == from && number <= R.serial[node] + 1 ->
#elif defined(BUG_GAP_ACCEPTED)
    :: R.session[node] == from && number > R.serial[node] ->
#else
    :: R.session[node] == from && number == R.serial[node] + 1 ->
#endif
        R.serial[node] = number;
        if
        :: KIND(from, number) == PART -> R.partial[node] = true
        :: KIND(from, number) == PUT -> append(from, number)
        :: KIND(from, number) == TAKE -> take(from)
        :: KIND(from, number) == ACK -> acknowledge(from)
        fi
    :: else
    fi
}

#define SAME(field) (replica[0].field == replica[1].field)

inline check()
{
    assert(SAME(count) && SAME(sealed) && SAME(position));
    assert(replica[0].position <= replica[0].count);
#ifndef BUG_SEAL_BY_MONITOR
    assert(replica[0].sealed == replica[0].count / SIZE);
#endif
    for (i : 0 .. 1) {
        assert(SAME(session[i]) && SAME(serial[i]) && SAME(partial[i]) && SAME(sealer[i]))
    }
    for (i : 0 .. ENTRIES - 1) {
        assert(SAME(entry[i]) && SAME(standing[i]) && SAME(holder[i]));
        assert((replica[0].standing[i] == NEW) == (i >= replica[0].position))
    }
    skip /* a d_step must not end with a loop */
}

#define APPLIED(n) (replica[n].session[n] == current[n] -> replica[n].serial[n] : 0)
#define SENT(n) cut[current[n]]

/* outbox.c. An ACK waits for the result of its TAKE. */
proctype outbox(byte n)
{
end:
    do
    :: d_step {
        SENT(n) < CHUNKS && SENT(n) - passed[n] < WINDOW &&
            (KIND(current[n], SENT(n) + 1) != ACK || passed[n] == SENT(n)) -> SENT(n)++
    }
    :: d_step {
#ifdef BUG_ANSWER_WHEN_SENT
        passed[n] < SENT(n) ->
#else
        passed[n] < APPLIED(n) ->
#endif
        passed[n]++;
        assert(KIND(current[n], passed[n]) != PUT || is_in_topic[SLOT(current[n], passed[n])])
    }
#ifndef BUG_NO_RESEND
    :: d_step { lost[n] -> lost[n] = false }
#endif
    od
}

/* One chunk that was sent. The leader proposes it and Raft commits it: at any time and any number of times, or when it
 * is the next one once the network is calm. */
proctype chunk(byte from; byte number)
{
end:
    do
    :: d_step {
        number <= cut[from] &&
            (!calm || (from == current[NODE(from)] && number == APPLIED(NODE(from)) + 1 && !lost[NODE(from)])) ->
        for (r : 0 .. 1) {
            apply(from, number)
        }
        check()
    }
    od
}

/* A new term makes every node send again from its oldest chunk. */
inline change_leader()
{
    leader = 1 - leader;
    must_rotate = false;
    lost[0] = false;
    lost[1] = false
}

inline on_both(of_run)
{
    for (r : 0 .. 1) {
        give_back(of_run)
    }
    check()
}

proctype events()
{
end:
    do
    :: d_step { !calm -> calm = true; faults = 0 }
    :: d_step { !calm -> calm = true; faults = 0; lost[0] = true; lost[1] = true }
    :: d_step { must_rotate -> change_leader() }
    :: d_step { faults > 0 -> faults--; change_leader() }
    :: d_step { faults > 0 && current[1] == 1 -> faults--; current[1] = 2; passed[1] = 0 }
    /* COMMAND_RELEASE for a node that seems dead, and a stamped time that ends all leases. */
    :: d_step { faults > 0 && replica[0].session[1] != NONE -> faults--; ended = replica[0].session[1]; on_both(ended) }
    :: d_step { faults > 0 -> faults--; on_both(NONE) }
#ifdef BUG_SEAL_BY_MONITOR
    :: d_step {
        replica[0].count >= (replica[0].sealed + 1) * SIZE ->
        for (r : 0 .. 1) {
            seal()
        }
        skip
    }
#endif
    /* A complete image changes nothing, so only incomplete ones appear here. */
#ifdef BUG_IMAGE_WITHOUT_CLAIMS
    :: d_step { !calm -> r = 1; give_back(NONE); skip }
#endif
#ifdef BUG_IMAGE_WITHOUT_PARTIAL
    :: d_step { !calm -> replica[1].partial[1] = false }
#endif
    od
}

init
{
    byte from, number;
    atomic {
        current[1] = 1;
        run outbox(0);
        run outbox(1);
        run events();
        for (from : 0 .. RUNS - 1) {
            for (number : 1 .. CHUNKS) {
                run chunk(from, number)
            }
        }
    }
    timeout;
    d_step {
        assert(passed[0] == CHUNKS && passed[1] == CHUNKS && !must_rotate);
        for (i : 0 .. ENTRIES - 1) {
            assert(replica[0].standing[i] != HELD)
        }
        skip
    }
}

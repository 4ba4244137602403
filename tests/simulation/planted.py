#!/usr/bin/env python3
"""Plants one bug at a time in a copy of the cluster's code, and checks that the simulation finds it.

planted.py [--build DIRECTORY] [--seeds N] [--without-assertions] [NAME...]

The copy is built in DIRECTORY, or in a temporary one. --without-assertions shows what the simulation's own checks find.
Exit code 1: a bug was not found, its seed also fails without it, or its text is no longer in the sources.
"""
import argparse
import pathlib
import shutil
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
PROGRAM = "tests/simulation/simulate"
SOUND_PROGRAM = "simulate-without-bugs"

# The file in network/cluster/, the scenario, the right text, and the wrong one.
BUGS = {
    "rollback-goes-unnoticed": ("monitor/monitor.c", "rollback", "    check_epoch(replica, report);", ""),
    "any-roster-removes": ("monitor/monitor.c", "members", "report->is_leader && report->is_settled &&", ""),
    "deposed-leader-removes": ("monitor/monitor.c", "situations", "!is_confirmed_locked(replica, report, roster)",
                               "!is_confirmed_locked(replica, report, roster) && false"),
    "old-roster-stays": ("monitor/monitor.c", "replaced-peers",
                         "    begin_inquiry(monitor, clocks_ms(now), actions);", ""),
    "stall-goes-unnoticed": ("monitor/stalls.c", "stalled-disks", "mark != 0 && mark == stalls->marks[kind]", "false"),
    "stalled-applier-is-excused": ("monitor/stalls.c", "stalled-disks", "replica->state.copy == COPY_SERVING", "false"),
    "stalled-node-keeps-clients": ("calls/clients.c", "situations", "return health_gives_way(context);",
                                   "return context == NULL;"),
    "stalled-loop-keeps-requests": ("monitor/monitor.c", "stalled-disks", "if (health_is_stalled(replica))",
                                    "if (false)"),
    "intent-takes-later-entry": ("../remote/gateway/intents.c", "remote",
                                 "entries.items[0].time_ns == time_ns", "entries.items[0].time_ns >= time_ns"),
    "access-is-checked-once": ("../remote/gateway/calls.c", "remote",
                               "->barrier != BARRIER_NONE)", "->barrier == BARRIER_STRICT)"),
    "expiry-resends-changes": ("../remote/client/client_calls.c", "remote",
                               "if (all || call->session != 0) {", "if (all || call->is_sent) {"),
    "trimmed-append-is-repeated": ("../remote/gateway/intents.c", "remote",
                                   "return trace != TRACE_ABSENT;", "return trace == TRACE_FOUND;"),
    "repeated-deletion-hits-successor": ("../remote/gateway/intents.c", "remote",
                                         "if (now == before || (",
                                         "if ((creates(kind) ? now == before : now != 0) || ("),
    "session-file-outlasts-reboot": ("../remote/gateway/session_file.c", "remote",
                                     " && strcmp(boot_id, stored->boot_id) == 0", ""),
    "ended-session-keeps-handles": ("../remote/gateway/session_file.c", "remote",
                                    "if (sessions_has(&stored->sessions, handle.holder.session))", "if (true)"),
    "session-folder-is-not-synced": ("../../service/host/replace_file.h", "remote", "fsync(folder_fd) == 0", "1"),
    "command-overtakes-change": ("../remote/gateway/session_file.c", "remote",
                                 "*/\n    pthread_rwlock_wrlock(&stored->lock);",
                                 "*/\n    pthread_rwlock_rdlock(&stored->lock);"),
    "refusal-comes-from-old-mode": ("../remote/gateway/access.c", "remote",
                                    "code = service_barrier(scope.shard, BARRIER_NAMES, error);", "return code;"),
    "name-change-checked-on-stale-copy": ("../remote/gateway/access.c", "remote",
                                          "(route == ROUTE_NAME || route == ROUTE_NEW_NAME)",
                                          "route == ROUTE_NEW_NAME"),
    "session-file-keeps-taken-jobs": ("../remote/protocol/sessions.c", "remote", " || kind == MUTATION_TAKE_JOBS", ""),
    "late-open-is-not-confirmed": ("../remote/client/client_topics.c", "puppets",
                                   "if (is_late && before == NULL)", "if (false)"),
    "rewind-puts-unanswered-calls-last": ("../remote/client/client_calls.c", "puppets",
                                          "DL_CONCAT(client->sent, client->queue);\n    client->queue = client->sent;",
                                          "DL_CONCAT(client->queue, client->sent);"),
    "busy-reader-keeps-parts": ("../remote/client/client_stream.c", "puppets",
                                "reader->is_outdated = true;", "(void)client;"),
    "client-stays-after-recovery": ("../remote/client/client_traffic.c", "puppets",
                                    "if (home_has_left_node(client)) {", "if (false) {"),
    "old-node-admits-client": ("../remote/gateway/greeting.c", "puppets",
                               "if (gateway_generations_are_behind(&own, met)) {", "if (false) {"),
    "parts-outlast-connection": ("../remote/client/client_stream.c", "remote",
                                 " && client->status.node[0] != '\\0'", ""),
    "restored-topic-is-not-doubted": ("../remote/client/client_link.c", "remote",
                                      "if (client->has_new_history)", "if (false)"),
    "operation-overtakes-confirmation": ("../remote/client/client_calls.c", "remote",
                                         " && client->unconfirmed_count > 0", " && false"),
    "read-overtakes-confirmation": ("../remote/client/client_calls.c", "remote",
                                    "gateway_call_has_operation(call->kind) && client->unconfirmed_count",
                                    "call->is_change && client->unconfirmed_count"),
    "recovered-receipts-overlap": ("../remote/gateway/intents.c", "remote",
                                   "*sequence + run->count);", "*sequence + 1);"),
    "watches-end-with-connection": ("../remote/client/client_link.c", "remote",
                                    "        topics_watch_again_locked(client);\n", ""),
    "abandoned-opening-is-dropped": ("../remote/client/client_calls.c", "remote",
                                     " || (call->serial != 0 && call->answered_locked != NULL)", ""),
    "early-answer-is-too-old": ("../remote/client/client_early.c", "remote",
                                " && topics_thread_accepts(call->queued_ns)", ""),
    "cut-off-node-keeps-clients": ("../remote/gateway/connection.c", "remote",
                                   "else if (obstacle != NULL)", "else if (false)"),
    "old-info-outlasts-connection": ("../remote/client/client_topics.c", "remote",
                                     "is_newer = connection > known->connection;",
                                     "is_newer = info->next_sequence >= end;"),
    "older-generation-serves": ("../remote/protocol/generations.c", "situations", "offered.number < met.number",
                                "false"),
    "one-peer-outvotes": ("replica/majority.c", "difference", "2 * majority->confirming_count >",
                          "4 * majority->confirming_count >"),
    "copy-votes-apart-from-donor": ("replica/majority.c", "majorities", "return report->copied_index == 0;",
                                    "return true;"),
    "new-node-is-no-copy": ("replica/heal.c", "majorities", "copied_index = MAX(index, 1);",
                            "copied_index = replica->identity.joined ? index : 0;"),
    "early-digest-confirms-copy": ("raft/votes.c", "situations", "        extend_copy(replica);\n", ""),
    "outvoted-log-is-not-kept": ("replica/heal.c", "majorities", "if (replaced_logs_add(",
                                 "if (false && replaced_logs_add("),
    "early-copy-leads-alone": ("raft/votes.c", "situations", "RAFT_LEADER && majority_is_unknown(node->replica)",
                               "RAFT_LEADER && false"),
    "recovery-ignores-election": ("recovery/recovery_plan.c", "majorities", "&& can_elect(&copies))",
                                  "&& can_elect(&copies) && false)"),
    "lone-leader-causes-rollback": ("replica/heal.c", "majorities", "return majority_is_present(replica) && (",
                                    "return ("),
    "old-address-stops-node": ("monitor/monitor.c", "situations", "is_proof = self == NULL &&",
                               "is_proof = self != NULL ||"),
    "claims-end-early": ("monitor/upkeep.c", "lost-consumers", "member->silent_ms >=", "4 * member->silent_ms >="),
    "leases-never-end": ("monitor/upkeep.c", "lost-consumers", "if (end_ns <= time_ns)", "if (false)"),
    "retention-by-own-clock": ("monitor/upkeep.c", "wrong-clocks", "clocks_agreed_ns(upkeep->replica, now)",
                               "(uint64_t)now.wall_ns"),
    "idle-time-counts-as-outage": ("raft/leader.c", "situations", "resumed_ms + WALRUS_OUTAGE_GRACE_MS",
                                   "resumed_ms + 2 * WALRUS_OUTAGE_GRACE_MS"),
    "room-ignores-majority": ("replica/space.c", "full-disks", "    if (report->level == 0)\n",
                              "    if (true)\n"),
    "outvoted-node-keeps-image": ("replica/heal.c", "difference", "if (order_for(healer).keeps_nothing) {",
                                  "if (false) {"),
    "truncation-during-snapshot": ("raft/raft_receive.c", "situations", "raft_stores_own_snapshot(node) &&",
                                   "false &&"),
    "snapshot-before-image": ("raft/raft_hooks.c", "faults",
                              "own->request == NULL || node->replica->stored_index < own->snapshot.index",
                              "own->request == NULL"),
    "commit-index-goes-back": ("raft/raft_receive.c", "faults", "append->leader_commit = commit;", "(void)0;"),
    "change-before-own-entry": ("raft/leader.c", "members",
                                "    propose_all(node, now_ms);\n",
                                "    if (leadership->state == LEADER_SETTLING)\n"
                                "        enter(leadership, LEADER_READY);\n    propose_all(node, now_ms);\n"),
    "read-uses-earlier-round": ("replica/current.c", "faults", "wanted = current->begun_count + 1;",
                                "wanted = current->ended_count + 1;"),
    "read-trusts-old-leader": ("replica/current.c", "faults", "(!leader.leads || highest_term > leader.term)",
                               "!leader.leads"),
    "read-does-not-wait": ("replica/current.c", "faults", "round.index = leader.change_index;",
                           "round.index = leader.change_index - (leader.change_index > 0);"),
    "doubter-votes": ("raft/votes.c", "faults", "    bool in_doubt = replica_in_doubt(replica);\n",
                      "    bool in_doubt = false;\n"),
    "chunk-applied-twice": ("machine/machine.c", "faults", "session->serial + 1 == chunk->serial",
                            "session->serial <= chunk->serial && chunk->serial <= session->serial + 1"),
    "sent-change-called-unapplied": ("machine/outbox.c", "faults", "proposal->cut > 0 || proposal->must_apply",
                                     "proposal->must_apply"),
    "image-forgets-claims": ("machine/image.c", "faults",
                             "code = walrus_consumers_import(service->log, loading->consumers.data, "
                             "loading->consumers.length, error);", "(void)0;"),
    "snapshot-without-state": ("raft/raft_receive.c", "faults", "if (usable && has_state) {",
                               "if (usable && (has_state || may_fetch)) {"),
    "image-before-sync": ("replica/saver.c", "faults", "walrus_sync(replica->service->log, &error) == WALRUS_OK &&",
                          "true &&"),
    "file-renamed-before-sync": ("../../service/host/replace_file.h", "faults", "fsync(fd) != 0 || ", ""),
    "copy-is-trusted": ("raft/raft_start.c", "faults", "status == 0 && witness != WITNESS_SOUND", "false"),
    "doubt-is-not-stored": ("replica/identity_store.c", "faults", "identity.in_doubt = replica_in_doubt(replica);",
                            "identity.in_doubt = false;"),
    "doubt-ends-at-stored-image": ("raft/votes.c", "situations", "replica_state_index(replica);",
                                   "replica->stored_index;"),
    "doubter-does-not-abstain": ("raft/votes.c", "faults", "raft_state(raft) != RAFT_LEADER && term > 0 &&",
                                 "false &&"),
    "snapshot-has-later-members": ("raft/raft_hooks.c", "faults", "raft_members_at(&node->members, snapshot->index,",
                                   "raft_members_at(&node->members, UINT64_MAX,"),
    "read-asks-a-minority": ("replica/current.c", "faults", "is_majority ? ROUND_CONFIRMED", "true ? ROUND_CONFIRMED"),
    "forgetful-follower-stays": ("raft/raft_receive.c", "faults", "result->last_log_index < match &&", "false &&"),
    "copy-leaves-for-unfit-one": ("runner/duties.c", "shards", " || health->in_doubt || !health->is_sound", ""),
    "copy-leaves-for-doubter": ("runner/duties.c", "shards", " || health->in_doubt", ""),
    "removal-keeps-one-copy": ("runner/duties.c", "shards", "{member, count_copies_to_keep(facts)}", "{member, 1}"),
    "shard-relies-on-removed-node": ("runner/duties.c", "situations", "view->members[i].is_voter && roster_find(",
                                     "false && roster_find("),
    "silent-member-stays": ("runner/duties.c", "shards", "while (leads(facts) && turn", "while (false && turn"),
    "refused-removal-deletes": ("runner/runner_step.c", "shards",
                                "= !has_succeeded;\n        if (has_succeeded)",
                                "= !has_succeeded;\n        if (true)"),
    "failed-leave-ends-duties": ("runner/runner_step.c", "situations", "state->ends_turn = has_succeeded;",
                                 "state->ends_turn = true;"),
    "unwanted-member-deleted": ("runner/runner_step.c", "shards", "    if (identity->joined)\n",
                                "    if (identity->joined && (!facts->has_place || is_wanted(state, facts)))\n"),
    "node-leaves-with-copies": ("runner/balancer_step.c", "shards",
                                " && !placement_uses_node(layout, &state->facts, node->id)", ""),
    "moves-never-end": ("placement/placement.c", "shards", "- weight - weight / 2)", "- weight / 2)"),
    "retirement-keeps-floor": ("machine/fence.c", "shards", "if (fence->floor <= mutation->ticket)", "if (false)"),
    "shorter-log-wins": ("recovery/recovery_plan.c", "recovery", "return a->last_index > b->last_index;",
                         "return a->last_index < b->last_index;"),
    "closed-copy-counts-as-lost": ("recovery/survey.c", "recovery", "i < report.stored_count;", "false;"),
    "doubter-votes-unasked": ("raft/votes.c", "faults", "supports &= !in_doubt && (", "supports &= ("),
    "term-from-too-few": ("raft/votes.c", "faults", "sound > voters -", "sound >= voters -"),
    "truncated-change-stays": ("raft/raft_members.c", "members", ".index >= index) {", ".index > index) {"),
    "half-counts-as-majority": ("raft/member_change.c", "members", "others.sound <= others.voters",
                                "others.sound < others.voters"),
    "image-forgets-partial-command": ("machine/image.c", "faults", "if (partial.length > 0)", "if (false)"),
    "read-ignores-peers-terms": ("replica/current.c", "faults",
                                 "highest_term = position.term > highest_term ? position.term : highest_term;", ""),
    "first-chunk-begins-again": ("machine/machine.c", "faults", "epoch < chunk->origin.epoch",
                                 "epoch <= chunk->origin.epoch"),
    "late-release-counts": ("../remote/protocol/sessions.c", "lost-consumers", "command->number != session->beats",
                            "false"),
    "replacement-is-too-old": ("replica/heal.c", "difference", "index > replica->repair.required_index ?", "true ?"),
    "unreadable-folder-deleted": ("runner/runner_step.c", "shards", " && !files->is_unreadable", ""),
    "second-claim-wins": ("runner/runner_step.c", "shards", "if (!may_claim(place, claim->replica))", "if (false)"),
    "retired-ticket-stays-valid": ("machine/fence.c", "shards", "mutation->ticket + 1;", "mutation->ticket;"),
    "longer-log-wins": ("recovery/recovery_plan.c", "recovery", "if (a->last_term != b->last_term)", "if (false)"),
    "repeat-applied-again": ("../remote/protocol/sessions.c", "situations", "change->serial > session->slots",
                             "change->serial >= session->slots"),
    "change-overtakes-lost-one": ("../remote/protocol/sessions.c", "situations",
                                  "(session->count & SESSION_COUNT_MASK) == (change",
                                  "(session->count & SESSION_COUNT_MASK) <= (change"),
    "expired-session-resumes": ("../remote/protocol/sessions.c", "situations",
                                "session == NULL && command->verb == SESSION_RESUME", "false"),
    "outage-counts-as-silence": ("../remote/gateway/session_upkeep.c", "situations",
                                 "if (upkeep->standing < NODE_FOLLOWING)", "if (false)"),
    "older-image-after-lost-chunk": ("replica/heal.c", "damage", "health_lose_state(replica, healer->applying_index,",
                                     "health_lose_state(replica, replica->machine.applied_index,"),
    "lost-image-stays-owed": ("replica/heal.c", "damage", "if (code == WALRUS_OK && !is_stored)", "if (!is_stored)"),
    "image-stored-within-chunk": ("replica/heal.c", "damage", "kind != LOAD_LOG_IN_CHUNK && saver_write",
                                  "saver_write"),
    "leader-is-not-searched": ("runner/duties.c", "situations", "while (turn->duties->searches &&", "while (false &&"),
    "old-run-begins-again": ("machine/machine.c", "faults", "session->origin.epoch < chunk->origin.epoch",
                             "session->origin.epoch != chunk->origin.epoch"),
    "early-chunk-counts": ("machine/machine.c", "faults", "session->serial + 1 == chunk->serial",
                           "session->serial < chunk->serial"),
    "epoch-stays-blocked": ("machine/machine.c", "faults", "if (blocking_epoch != 0)", "if (false)"),
    "cancelled-trim-counts": ("machine/machine.c", "faults", "number != step->machine->policy_version",
                              "number > step->machine->policy_version"),
    "earlier-term-is-answered": ("raft/raft_hooks.c", "faults", "node->answers_old_term && message->type",
                                 "false && message->type"),
    "earlier-snapshot-is-answered": ("raft/raft_receive.c", "faults",
                                     " && install->term >= raft_current_term(&node->raft)", ""),
    "only-voter-keeps-term": ("raft/raft_load.c", "faults", "!may_lead || !leads_standbys", "true"),
    "doubter-is-promoted": ("raft/leader.c", "members", "report.answers && !report.in_doubt", "report.answers"),
    "suspend-counts-as-silence": ("raft/raft_loop.c", "faults", "2 * replica_pace_ms(node->replica, TICK_MS);",
                                  "UINT64_MAX;"),
    "doubter-confirms-read": ("replica/current.c", "situations", "(!position.confirms && !position.leads)", "false"),
    "read-ignores-new-members": ("replica/current.c", "situations", "leader.members_index != quorum.members_index",
                                 "false"),
    "founder-leaves-no-mark": ("runner/replica_runner.c", "shards", "is_empty ? mark_unfinished",
                               "false ? mark_unfinished"),
    "layout-change-is-lost": ("placement/layout.c", "shards", "code == WALRUS_OK && receipt.sequence != sequence",
                              "false"),
    "newer-assignment-is-dropped": ("shards/directory.c", "shards", ".name = path, .id = ticket}", ".name = path}"),
    "foreign-name-is-retired": ("shards/reconciler_names.c", "shards",
                                "return assignment->shard == check->replica->id &&",
                                "return"),
    "retirement-lacks-ticket": ("shards/directory.c", "shards", "unit, old->ticket, least", "unit, 0, least"),
    "deleted-topic-is-retired": ("machine/fence.c", "shards", "code = find_deleted(log, mutation->name, error);",
                                 "code = WALRUS_E_NOT_FOUND;"),
    "silent-copy-counts-as-lost": ("shards/lost_shards.c", "situations", " && find_silent(census, place) == 0", ""),
    "old-leader-counts-in-census": ("shards/census.c", "situations", " && copy->report.term > best->report.term", ""),
    "old-facts-move-copies": ("runner/balancer_step.c", "situations", "layout->version != state->layout.version",
                              "false"),
    "heard-node-is-given-up": ("recovery/recovery_plan.c", "situations", "if (copy->report.heard[i] == id)",
                               "if (false)"),
    "logs-compared-before-freeze": ("recovery/recovery_step.c", "situations",
                                    "group->frozen_for != state->frozen_for[group->shard]", "false"),
    "changed-log-leads-recovery": ("replica/generation.c", "situations", " && replica->view.last_index == last_index",
                                   ""),
    "chunk-falls-below-image": ("raft/leader.c", "recovery", "index < replica_state_index(node->replica);", "false;"),
    "second-history-is-followed": ("raft/raft_receive.c", "situations", "if (stop_if_contradicted(node, message))",
                                   "if (false)"),
    "needed-node-is-removed": ("node/node_requests.c", "shards", "if (census_needs_node(",
                               "if (false && census_needs_node("),
    "late-vote-is-passed": ("raft/raft_receive.c", "situations", " || is_late_vote(node, message)", ""),
    "stalled-node-passes-barrier": ("machine/replicated.c", "faults", "    uint64_t stall_count = outbox_stall_count(",
                                    "    if (outbox_is_stalled(config->outbox))\n        return WALRUS_OK;\n"
                                    "    uint64_t stall_count = outbox_stall_count("),
    "stray-name-stays": ("shards/reconciler_names.c", "recovery", "    settle_strays(node, &check);\n", ""),
    "equal-log-gets-no-vote": ("raft/votes.c", "faults", "report->last_index <= last_index",
                               "report->last_index < last_index"),
    "settling-leader-changes-members": ("raft/leader.c", "members", "leadership->state != LEADER_READY || node",
                                        "leadership->state > LEADER_READY || node"),
    "snapshot-keeps-old-members": ("raft/raft_hooks.c", "faults",
                                   "raft_members_restore(&node->members, snapshot)", "0"),
    "image-forgets-settings-version": ("machine/image.c", "faults", "machine->policy_version = wire_number",
                                       "(void)wire_number"),
    "earlier-run-keeps-handles": ("machine/machine.c", "faults", "return ended != 0 ?", "return false ?"),
    "claims-outlast-recovery": ("../remote/protocol/sessions.c", "situations",
                                "else if (has_outdated_claims(session, command->history))", "else if (false)"),
    "read-ends-one-entry-early": ("replica/current.c", "faults", "bool applied = replica->machine.applied_index >=",
                                  "bool applied = replica->machine.applied_index + 1 >="),
    "healer-forgets-divergence": ("replica/heal.c", "difference", " .keeps_nothing = replica->identity.keeps_nothing,",
                                  ""),
    "log-before-recovery-gets-vote": ("raft/takeover.c", "recovery",
                                      "last_term >= node->replica->recovery.generation_term", "(last_term || true)"),
    "start-rolls-back-at-once": ("calls/replica_life.c", "given-up", "keeps_files = !has_leader;",
                                 "keeps_files = false;"),
    "only-copy-ignores-directory": ("calls/replica_life.c", "given-up",
                                    "replica->may_roll_back = has_awaited_directory;", ""),
    "stop-cuts-replay-short": ("replica/applier.c", "given-up", "    finish_replay(applier);\n", ""),
    "false-start-is-final": ("replica/replica.c", "given-up", "return has_all_nodes && is_false;", "return false;"),
    "opening-copy-is-passed-over": ("calls/overview.c", "situations",
                                    'if (json_is_true(json_object_get(node, "starting")))', "if (false)"),
    "replica-freezes-twice": ("replica/generation.c", "recovery", "number > identity->promised",
                              "number >= identity->promised"),
    "unlisted-node-is-not-drained": ("node/node_requests.c", "situations", "== NULL && answers_now(node, member))",
                                     "== NULL && false)"),
    "rename-is-not-synced": ("../../service/host/replace_file.h", "faults", "fsync(folder_fd) == 0", "1"),
    "applier-is-not-woken": ("replica/applier.c", "faults", "    pthread_cond_signal(&applier->queued);\n}", "}"),
    "reader-misses-end-of-round": ("replica/current.c", "faults",
                                   "pthread_cond_wait(&current->ended, &current->mutex);",
                                   "pthread_mutex_unlock(&current->mutex); pthread_mutex_lock(&current->mutex); "
                                   "pthread_cond_wait(&current->ended, &current->mutex);"),
    "trim-reads-version-late": ("monitor/upkeep_thread.c", "faults", "(proposal), expiries->policy_version",
                                "(proposal), expiries->replica->machine.policy_version"),
    "half-begun-log-stays": ("raft/raft_start.c", "faults", "= raft_files_remove_all(path);", "= 0;"),
    "rival-state-is-ignored": ("raft/votes.c", "situations", "report->state_index > last_index || ", ""),
    "doubter-is-no-rival": ("raft/votes.c", "situations",
                            "(!report->answers || report->in_doubt)", "(!report->answers)"),
    "own-term-lasts": ("raft/votes.c", "situations", " && node->caution.own_term == node->raft.current_term", ""),
    "dispute-is-forgotten": ("replica/cross_check.c", "difference", "        return WALRUS_E_REFUSED;\n", ""),
    "failed-read-is-not-healed": ("replica/entry_sums.c", "difference", "(reads && code == WALRUS_E_IO)", "false"),
    "undelivered-letter-is-trimmed": ("shards/letters.c", "letters",
                                      "return service_topic_trim(round->transit, end_sequence, error);",
                                      "return service_topic_trim(round->transit, "
                                      "letters->items[letters->count - 1].sequence + 1, error);"),
    "results-share-one-producer": ("shards/letters.c", "once", "producer_id(round, entry->sequence % WINDOW)",
                                   "producer_id(round, 0)"),
    "results-are-never-repeats": ("shards/letters.c", "once", "    batch->metadata = metadata;\n",
                                  "    batch->metadata = metadata;\n    batch->has_producer = false;\n"),
    "lagging-node-serves-reads": ("replica/current.c", "situations", "    if (confirmed_index != 0)\n",
                                  "    if (confirmed_index == 0)\n"),
    "order-is-not-copied": ("shards/reconciler_settings.c", "letters", "    if (!writes)\n",
                            "    differing &= ~RULE_BIT(GROUP_ORDERED);\n    if (!writes)\n"),
    "empty-copy-may-have-topics": ("runner/replica_runner.c", "strangers", " && info.topic_count == 0", ""),
    "stranger-is-opened": ("runner/runner_step.c", "strangers", "if (is_stranger(facts))",
                           "if (is_stranger(facts) && false)"),
    "unstored-vote-right-is-reported": ("replica/replica.c", "shards", " || replica->stored_identity.in_doubt;", ";"),
    "returned-node-is-released-again": ("monitor/upkeep.c", "lost-consumers", " && now_ms >= known->spared_until_ms;",
                                        ";"),
    "copy-gives-a-majority": ("replica/heal.c", "difference", "mark_as_copy(healer->replica, image->index);",
                              "(void)mark_as_copy;"),
    "quick-return-is-released-again": ("monitor/upkeep.c", "situations", "origin.node)->was_released = true;",
                                       "origin.node)->was_released = false;"),
    "running-node-keeps-doubt-in-memory": ("monitor/disk_worker.c", "rollback", "    store_identity(worker);", ""),
    "unstored-term-is-witnessed": ("raft/votes.c", "situations", "stored.term = node->replica->term;",
                                   "stored.term = raft->current_term;"),
    "lost-promotion-elects-nobody": ("raft/votes.c", "members", "|| (has_lost_promotion_locked(node) &&",
                                     "|| (false &&"),
    "kept-entries-go-unchecked": ("replica/heal.c", "difference", "cross_check_owe(&healer->cross_check);", "(void)0;"),
    "stuck-chunk-gets-older-state": ("replica/heal.c", "damage", "order_replacement(healer, healer->applying_index)",
                                     "order_replacement(healer, replica->machine.applied_index)"),
    "released-session-stays-released": ("machine/machine.c", "faults", "session->state = SESSION_ACTIVE;", ""),
    "repair-before-doubt": ("raft/raft_start.c", "faults", "witness, false, &verdict", "witness, true, &verdict"),
    "revoked-witness-is-not-synced": ("replica/witness.c", "faults", "&& revokes)", "&& revokes && false)"),
    "new-witness-is-not-synced": ("replica/witness.c", "faults", "fsync(made.fd) == 0", "true"),
    "readers-are-not-woken": ("replica/applier.c", "faults", "pthread_cond_broadcast(&replica->applied);", ""),
    "round-wakes-one-reader": ("replica/current.c", "faults", "broadcast(&current->ended)", "signal(&current->ended)"),
    "late-close-is-dropped": ("machine/replicated.c", "lost-consumers", "NULL, closes, ", "NULL, false, "),
    "removed-image-returns": ("replica/node_files.c", "damage", "ENOENT) && fsync(files->shard_fd) == 0", "ENOENT)"),
    "lost-state-shows-as-applied": ("raft/raft_loop.c", "damage", "== 0 && replica_is_loaded(replica)", "== 0"),
    "snapshot-is-no-change": ("raft/raft_hooks.c", "faults", "node->replica->last_change_index = snapshot->index;", ""),
    "streams-outlast-freeze": ("raft/takeover.c", "situations", "raft_transport_cut(&node->transport);", ""),
    "full-node-truncates": ("raft/raft_receive.c", "full-disks",
                            "space_allows_truncation(node->replica, replaced, node->raft.last_stored)", "true"),
    "unstored-vote-is-witnessed": ("raft/votes.c", "situations", "stored.vote = node->stored_vote;",
                                   "stored.vote = raft->voted_for;"),
    "founder-frees-blocks-of-image": ("raft/enroll.c", "faults", "walrus_point_preserve(replica->service->log);", ";"),
    "packer-starts-before-hold": ("../../engine/store/log/log.c", "faults",
                                  "if (!log->is_replica) /* its first point does that */", ""),
    "idle-node-keeps-plain-blocks": ("replica/saver.c", "faults", "    look_for_packs(saver, now_ms);", ""),
    "image-is-saved-without-hold": ("machine/image.c", "faults", "(*image)->held = held;", "held_point_release(held);"),
}


def copy_sources(where, has_assertions):
    """Writes only the files that differ, so that a later build is short."""
    names = subprocess.run(["git", "ls-files", "-z"], cwd=ROOT, capture_output=True, check=True, text=True).stdout
    for name in filter(None, names.split("\0")):
        source, target = ROOT / name, where / name
        content = source.read_bytes()
        if name == "service/base/invariant.h" and not has_assertions:
            content += b"#define invariant_fail(...) ((void)0)\n"
        if name == "service/base/invariant.c" and not has_assertions:
            content = content.replace(b"void invariant_fail(", b"void(invariant_fail)(")
        if not target.exists() or target.read_bytes() != content:
            target.parent.mkdir(parents=True, exist_ok=True)
            target.write_bytes(content)
            target.chmod(source.stat().st_mode)


def build(where):
    if not (where / "build/build.ninja").exists():
        subprocess.run(["meson", "setup", "build", "-Doptimization=1", "-Dwerror=false"], cwd=where,
                       capture_output=True, check=True)
    subprocess.run(["ninja", "-C", "build", PROGRAM], cwd=where, capture_output=True, check=True)


def simulate(program, scenario, first_seed, seed_count):
    return subprocess.run([program, "--scenario", scenario, "--seed", str(first_seed), "--seeds", str(seed_count),
                           "--first-failure"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)


def hunt(where, name, options):
    """Returns whether the bug was found, and a line about it."""
    file, scenario, right, wrong = BUGS[name]
    path = where / "network/cluster" / file
    text = path.read_text()
    if text.count(right) != 1:
        return False, f"its text is {text.count(right)} times in {file}"
    path.write_text(text.replace(right, wrong))
    try:
        build(where)
    finally:
        path.write_text(text)
    lines = simulate(where / "build" / PROGRAM, scenario, 1, options.seeds).stdout.splitlines()
    if not any(line.startswith("FAILED") for line in lines):
        return False, f"NOT FOUND in {options.seeds} seeds"
    seed = lines[-1].split()[0]  # the number of seeds that have run
    if simulate(where / SOUND_PROGRAM, scenario, seed, 1).returncode != 0:
        return False, f"seed {seed} of {scenario} FAILS WITHOUT THE BUG"
    return True, f"seed {seed}: {lines[1].strip()}"


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--build", type=pathlib.Path)
    parser.add_argument("--seeds", type=int, default=2000)
    parser.add_argument("--without-assertions", action="store_true")
    parser.add_argument("names", nargs="*")
    options = parser.parse_args()
    missed = 0
    with tempfile.TemporaryDirectory() as temporary:
        where = (options.build or pathlib.Path(temporary)).resolve()
        copy_sources(where, not options.without_assertions)
        build(where)
        shutil.copy(where / "build" / PROGRAM, where / SOUND_PROGRAM)
        for name in options.names or BUGS:
            is_found, line = hunt(where, name, options)
            missed += not is_found
            print(f"{name}: {line}", flush=True)
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())

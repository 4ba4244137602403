/* nodes.h - the parts of a run that the script starts. Scenarios need only simulation.h. */
#ifndef WALRUS_SIMULATION_NODES_H
#define WALRUS_SIMULATION_NODES_H

#include "tests/simulation/simulation.h"

/* Makes the machines, and a fiber that starts each node again when its time has come. */
void nodes_create(void);

/* The first causes faults for settings.fault_ms. The second undoes them. */
void faults_run(void);
void faults_end(void);

/* A fault for the time in which the first nodes join. */
void faults_interrupt_founding(void *argument);

/* Retires the nodes that were removed and have not heard of it. */
void faults_retire_removed(void);

/* Whether all faults have returned. */
bool faults_have_ended(void);

/* Creates the topics, and starts the clients on their own machine. */
void clients_begin(void);

/* For a fiber of a node that has begun to run. */
void clients_start_on(struct sim_node *node);

/* Likewise. Appends one entry of this length to the first topic. */
void clients_append_on(struct sim_node *node, size_t length);

/* Each client ends after its present request. */
void clients_end(void);
bool clients_have_ended(void);

/* Appends and reads through every node, and compares all entries with what the clients have seen. */
void clients_check_topics(void);

/* For a healthy cluster without shards. Its nodes and remote clients must answer without waiting for a timer. */
void clients_check_speed(void);

#endif

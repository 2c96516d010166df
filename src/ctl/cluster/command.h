/* `aegisctl cluster`: creates a cluster or joins one. Needs no daemon. */
#ifndef CTL_CLUSTER_COMMAND_H
#define CTL_CLUSTER_COMMAND_H

/* Runs a command whose first word is "cluster". Returns the exit status. */
int cluster_command(char *const *words, int n);

#endif

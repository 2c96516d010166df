# The cluster simulator. See tests/sim/README.
sim_sources = \
	tests/sim/agree.c tests/sim/check.c tests/sim/check.h tests/sim/faults.c tests/sim/faults.h \
	tests/sim/gaps.c tests/sim/gaps.h \
	tests/sim/hosts.c tests/sim/hosts.h tests/sim/identities.c tests/sim/identities.h \
	tests/sim/liveness.c tests/sim/main.c tests/sim/measure.c tests/sim/measure.h \
	tests/sim/histories.c tests/sim/histories.h tests/sim/provider.c tests/sim/provider.h \
	tests/sim/network.c tests/sim/network.h tests/sim/node.c tests/sim/node.h \
	tests/sim/agenda.c tests/sim/agenda.h tests/sim/scenario.c tests/sim/scenario.h tests/sim/scenario_text.c \
	tests/sim/sim.c tests/sim/sim.h tests/sim/vip.c tests/unit/lib/elect/invariants.c
check_PROGRAMS += tests/sim/sim
tests_sim_sim_SOURCES = $(sim_sources)
tests_sim_sim_LDADD = lib/libgossip.a lib/libelect.a lib/libhostmatch.a lib/libbase.a

TESTS += tests/sim/sim.sh tests/sim/call-order.sh
dist_check_SCRIPTS += tests/sim/sim.sh tests/sim/call-order.sh
EXTRA_DIST += tests/sim/README tests/sim/scenarios

# The simulator of outlier detection.
check_PROGRAMS += tests/sim/outlier-sim
tests_sim_outlier_sim_SOURCES = tests/sim/agenda.c tests/sim/outliers/main.c tests/sim/outliers/model.c \
	tests/sim/outliers/model.h tests/sim/outliers/workload.c
tests_sim_outlier_sim_LDADD = lib/liboutlier.a lib/libbase.a -lm
TESTS += tests/sim/outlier-sim

# The simulator of DNS failover.
check_PROGRAMS += tests/sim/dns-sim
tests_sim_dns_sim_SOURCES = tests/sim/agenda.c tests/sim/dns/cluster.c tests/sim/dns/driver.c tests/sim/dns/faults.c \
	tests/sim/dns/main.c tests/sim/dns/oracle.c tests/sim/dns/plans.c tests/sim/dns/provider.c \
	tests/sim/dns/world.c tests/sim/dns/world.h
tests_sim_dns_sim_LDADD = lib/libdnssync.a lib/libgossip.a lib/libbase.a
TESTS += tests/sim/dns-sim

#include "../case.h"

#include <criterion/criterion.h>
#include <string.h>
#include <sys/stat.h>

TestSuite(config_cluster, .init = case_enter, .fini = case_leave);

#define VIP_EXPECTED                                                                               \
	"expected an address with a prefix length such as \"10.10.10.100/24\" or "                 \
	"\"2001:db8::100/64\""

#define KEYS_SAID "t.conf:1: cluster.keys: " CASE_KEY
#define KEYS_EXPECTED "expected a file with mode 0600 that holds the output of aegislb --genkey"

Test(config_cluster, without_the_group_there_is_no_cluster)
{
	struct config *c = case_load("listeners = (); backends = ();\n");

	cr_expect_null(c->cluster.name);
	cr_expect_eq(c->cluster.bind.family, AF_UNSPEC);
	config_free(c);
}

Test(config_cluster, defaults_match_the_manual)
{
	struct config *c = case_cluster(
		"vips = ( { address = \"10.0.0.9/24\"; interface = \"lo\"; prefer = \"a\"; } );");
	const struct config_cluster *cl = &c->cluster;

	cr_expect_str_eq(cl->name, "c");
	cr_expect_eq(cl->bind.port, 7946);
	cr_expect_eq(cl->n_peers, 0);
	cr_expect_eq(cl->profile, PROFILE_DEFAULT);
	cr_expect_eq(cl->beat_ms, 50);
	cr_expect_eq(cl->silent_ms, 600);
	cr_expect_eq(cl->quorum, QUORUM_MAJORITY);
	cr_expect_eq(cl->gateway.family, AF_UNSPEC);
	cr_expect_null(cl->notify);
	cr_assert_eq(cl->n_vips, 1);
	cr_expect(cl->vips[0].preempt);
	cr_expect_eq(cl->vips[0].preempt_delay_ms, 5000);
	config_free(c);
}

Test(config_cluster, preempt_delay_may_be_zero)
{
	struct config *c = case_cluster("vips = ( { address = \"10.0.0.9/24\"; interface = \"lo\"; "
					"prefer = \"a\"; preempt_delay = 0; } );");

	cr_expect(c->cluster.vips[0].preempt);
	cr_expect_eq(c->cluster.vips[0].preempt_delay_ms, 0);
	config_free(c);
}

Test(config_cluster, every_key_is_stored)
{
	struct config *c;
	const struct config_cluster *cl;

	case_file("notify", "#!/bin/sh\n");
	cr_assert_eq(chmod("notify", 0755), 0);
	c = case_cluster(
		"peers = [\"10.0.0.2:7946\", \"10.0.0.3:17946\"]; profile = \"fast\"; quorum = "
		"\"none\"; gateway = \"10.0.0.254\"; notify = \"/proc/self/cwd/notify\";\n"
		"vips = ( { address = \"10.0.0.9/24\"; interface = \"lo\"; prefer = \"a\"; "
		"preempt_delay = \"1m\"; },\n"
		"{ address = \"2001:db8::9/64\"; interface = \"lo\"; prefer = \"b\"; preempt_delay "
		"= \"off\"; } );");
	cl = &c->cluster;
	cr_assert_eq(cl->n_peers, 2);
	cr_expect_eq(cl->peers[1].port, 17946);
	cr_expect_eq(cl->beat_ms, 25);
	cr_expect_eq(cl->silent_ms, 300);
	cr_expect_eq(cl->quorum, QUORUM_NONE);
	cr_expect_eq(cl->gateway.ip[3], 254);
	cr_expect_str_eq(cl->notify, "/proc/self/cwd/notify");
	cr_assert_eq(cl->n_vips, 2);
	cr_expect_str_eq(cl->vips[0].text, "10.0.0.9/24");
	cr_expect_eq(cl->vips[0].bits, 24);
	cr_expect_str_eq(cl->vips[0].interface, "lo");
	cr_expect_str_eq(cl->vips[0].prefer, "a");
	cr_expect_eq(cl->vips[0].preempt_delay_ms, 60000);
	cr_expect_eq(cl->vips[1].addr.family, AF_INET6);
	cr_expect_not(cl->vips[1].preempt);
	config_free(c);
}

Test(config_cluster, name_ports_bind_and_interface_have_defaults)
{
	struct config *c;
	char text[ADDR_TEXT_MAX];

	case_key("cluster.key", 0600);
	c = case_load(
		"cluster = { keys = \"" CASE_KEY "\"; vips = \"127.0.0.100/8\";\n"
		"peers = [\"192.0.2.1\", \"127.0.0.2\", \"lb.example.org\", \"192.0.2.2:1\"]; };");
	cr_expect_str_eq(c->cluster.name, "aegislb");
	cr_expect_str_eq(addr_format(&c->cluster.bind, text), "127.0.0.2:7946");
	cr_expect_str_eq(c->cluster.vips[0].interface, "lo");
	cr_expect_str_eq(c->cluster.peer_hosts[2].lookup, "lb.example.org");
	cr_expect(c->cluster.peers[0].port == 7946 && c->cluster.peers[2].port == 7946 &&
		  c->cluster.peers[3].port == 1);
	config_free(c);
	c = case_load("listeners = (); backends = (); cluster = { keys = \"" CASE_KEY
		      "\"; bind = \"::1\"; peers = [\"2001:db8::1\", \"[2001:db8::2]\"]; };");
	cr_expect_str_eq(addr_format(&c->cluster.bind, text), "[::1]:7946");
	cr_expect_str_eq(addr_format(&c->cluster.peers[1], text), "[2001:db8::2]:7946");
	config_free(c);
}

Test(config_cluster, a_group_has_one_preferred_owner)
{
	case_cluster_errors(
		"vips = ( { address = \"127.0.0.8/8\"; group = \"g\"; prefer = \"a\"; },\n"
		"{ address = \"127.0.0.9/8\"; group = \"g\"; },\n"
		"{ address = \"127.0.0.10/8\"; group = \"g\"; prefer = \"b\"; } );",
		"t.conf:5: cluster.vips[2]: prefer and preempt_delay differ from those of "
		"127.0.0.8/8 in the same group; set them on one VIP only");
}

Test(config_cluster, wildcard_bind_address_is_refused)
{
	case_key("cluster.key", 0600);
	case_errors("listeners = (); backends = (); cluster = { name = \"c\"; bind = "
		    "\"0.0.0.0:7946\"; keys = \"" CASE_KEY "\"; };\n",
		"t.conf:1: cluster.bind: found \"0.0.0.0:7946\": a wildcard address is not allowed "
		"here; expected the address at which the other nodes reach this one");
	case_errors("listeners = (); backends = (); cluster = { name = \"c\"; bind = \"*:7946\"; "
		    "keys = \"" CASE_KEY "\"; };\n",
		"t.conf:1: cluster.bind: found \"*:7946\": a wildcard address is not allowed here; "
		"expected the address at which the other nodes reach this one");
}

Test(config_cluster, cluster_port_cannot_be_the_port_of_a_listener)
{
	case_key("cluster.key", 0600);
	case_errors("listeners = ( { name = \"l\"; bind = [\"*:7946\"]; } ); backends = ();\n"
		    "cluster = { name = \"c\"; bind = \"10.0.0.1:7946\"; keys = \"" CASE_KEY
		    "\"; };\n",
		"t.conf:2: cluster.bind: found \"10.0.0.1:7946\", which conflicts with \"*:7946\" "
		"on line 1; expected a different address or port");
}

Test(config_cluster, key_file_must_exist_and_be_private_and_valid)
{
	static const char text[] = "listeners = (); backends = (); cluster = { name = \"c\"; bind "
				   "= \"10.0.0.1:7946\"; keys = \"" CASE_KEY "\"; };\n";

	case_errors(text, KEYS_SAID ": No such file or directory; " KEYS_EXPECTED);
	case_key("cluster.key", 0640);
	case_errors(text,
		KEYS_SAID ": mode 0640 gives other users access to the keys: chmod 0600 " CASE_KEY
			  "; " KEYS_EXPECTED);
	case_file("cluster.key", "0000abcd tooshort active\n");
	cr_assert_eq(chmod("cluster.key", 0600), 0);
	case_errors(text,
		KEYS_SAID ":1: the second field must be the key: 32 bytes in base64, 44 "
			  "characters, as `aegislb --genkey` prints them; " KEYS_EXPECTED);
}

Test(config_cluster, peers_must_have_the_family_of_the_bind_address)
{
	case_cluster_errors("peers = [\"[2001:db8::1]:7946\"];",
		"t.conf:3: cluster.peers[0]: found \"[2001:db8::1]:7946\"; expected an IPv4 "
		"address, like cluster.bind");
}

Test(config_cluster, link_local_addresses_are_refused)
{
	case_key("cluster.key", 0600);
	case_errors("listeners = (); backends = (); cluster = { name = \"c\"; bind = "
		    "\"[fe80::1%lo]:7946\"; peers = [\"[fe80::2%lo]:7946\"]; keys = \"" CASE_KEY
		    "\"; };\n",
		"t.conf:1: cluster.bind: found \"[fe80::1%lo]:7946\", a link-local address; "
		"expected a routable address\n"
		"t.conf:1: cluster.peers[0]: found \"[fe80::2%lo]:7946\", a link-local address; "
		"expected a routable address");
}

Test(config_cluster, vip_needs_an_address_with_a_prefix_length)
{
	case_cluster_errors("vips = ( { address = \"10.0.0.9\"; interface = \"lo\"; } );",
		"t.conf:3: cluster.vips[0].address: found \"10.0.0.9\": the prefix length is "
		"missing; " VIP_EXPECTED);
	case_cluster_errors("vips = ( { address = \"10.0.0.9/33\"; interface = \"lo\"; } );",
		"t.conf:3: cluster.vips[0].address: found \"10.0.0.9/33\": the prefix length must "
		"be from 1 to 32; " VIP_EXPECTED);
	case_cluster_errors("vips = ( { address = \"10.0.0.9/\"; interface = \"lo\"; } );",
		"t.conf:3: cluster.vips[0].address: found \"10.0.0.9/\": the prefix length is not "
		"a number; " VIP_EXPECTED);
	case_cluster_errors("vips = ( { address = \"224.0.0.9/24\"; interface = \"lo\"; } );",
		"t.conf:3: cluster.vips[0].address: found \"224.0.0.9/24\": a multicast "
		"address; " VIP_EXPECTED);
	case_cluster_errors("vips = ( { } );", "t.conf:3: cluster.vips[0].address: missing; "
					       "expected an address with a prefix length");
}

Test(config_cluster, vip_must_differ_from_node_addresses_and_other_vips)
{
	case_cluster_errors("peers = [\"10.0.0.2:7946\"]; vips = (\n"
			    "{ address = \"127.0.0.1/24\"; interface = \"lo\"; },\n"
			    "{ address = \"10.0.0.2/24\"; interface = \"lo\"; },\n"
			    "{ address = \"10.0.0.9/24\"; interface = \"lo\"; },\n"
			    "{ address = \"10.0.0.9/16\"; interface = \"lo\"; } );",
		"t.conf:4: cluster.vips[0].address: found \"127.0.0.1/24\", which is cluster.bind; "
		"expected a VIP that is not a node's own address\n"
		"t.conf:5: cluster.vips[1].address: found \"10.0.0.2/24\", which is peers[0]; "
		"expected a VIP that is not a node's own address\n"
		"t.conf:7: cluster.vips[3].address: found \"10.0.0.9/16\", which vips[2] already "
		"uses; VIPs must be unique");
}

Test(config_cluster, missing_interface_is_only_a_warning)
{
	case_cluster_warnings("vips = ( { address = \"10.0.0.9/24\"; interface = \"nosuch0\"; } );",
		"t.conf:3: cluster.vips[0].interface: found \"nosuch0\": this interface does not "
		"exist; the daemon cannot start without it");
	case_cluster_errors("vips = ( { address = \"10.0.0.9/24\"; interface = "
			    "\"a-name-that-is-too-long\"; } );",
		"t.conf:3: cluster.vips[0].interface: found a string of 23 bytes; expected at most "
		"15");
}

Test(config_cluster, preempt_delay_needs_prefer)
{
	case_cluster_warnings("vips = ( { address = \"10.0.0.9/24\"; interface = \"lo\"; "
			      "preempt_delay = \"1s\"; } );",
		"t.conf:3: cluster.vips[0].preempt_delay: has no effect without prefer");
	case_cluster_errors("vips = ( { address = \"10.0.0.9/24\"; interface = \"lo\"; prefer = "
			    "\"a\"; preempt_delay = 5; } );",
		"t.conf:3: cluster.vips[0].preempt_delay: found integer 5; expected a duration "
		"such as \"5s\", or \"off\"");
}

Test(config_cluster, invalid_choices_and_programs_are_refused)
{
	case_cluster_errors("profile = \"fats\"; quorum = \"all\"; gateway = \"10.0.0.1:1\"; "
			    "notify = \"/nonexistent\";",
		"t.conf:3: cluster.profile: found \"fats\"; expected \"fast\", \"default\" or "
		"\"slow\"; did you mean \"fast\"?\nt.conf:3: cluster.quorum: found \"all\"; "
		"expected \"majority\" or \"none\"\nt.conf:3: cluster.gateway: found "
		"\"10.0.0.1:1\": invalid IP address; expected an address such as \"10.10.10.1\" or "
		"\"2001:db8::1\"\nt.conf:3: cluster.notify: found \"/nonexistent\": No such file "
		"or directory; expected an executable");
}

Test(config_cluster, bind_address_that_is_not_local_gets_a_warning)
{
	case_key("cluster.key", 0600);
	case_warnings("listeners = (); backends = ();\n"
		      "cluster = { name = \"c\"; bind = \"192.0.2.1:7946\"; keys = \"" CASE_KEY
		      "\"; };\n",
		"t.conf:2: cluster.bind: found \"192.0.2.1:7946\": no local interface has this "
		"address; the cluster cannot work until it is added");
}

#define VIP " vips = ( { address = \"10.0.0.9/24\"; interface = \"lo\"; } );"

Test(config_cluster, balancer_that_is_its_only_peer_gets_a_warning)
{
	case_cluster_warnings("peers = [\"127.0.0.1:7946\"];" VIP,
		"t.conf:3: cluster.peers: lists only this node, so it will take every VIP and may "
		"cause a split brain; add the other nodes");
	case_cluster_warnings("peers = [\"127.0.0.1:7946\", \"10.0.0.2:7946\"];" VIP, "");
	case_cluster_warnings("peers = [\"127.0.0.1:7946\"];", "");
	case_cluster_warnings(VIP, "");
}

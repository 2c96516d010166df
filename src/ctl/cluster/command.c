#include "ctl/cluster/command.h"

#include "base/textfile.h"
#include "ctl/cluster/admin_keys.h"
#include "ctl/cluster/files.h"
#include "ctl/cluster/own_file.h"
#include "ctl/cluster/places.h"
#include "ctl/cluster/probe.h"
#include "ctl/cluster/sharing.h"
#include "net/local_addr.h"
#include "paths/paths.h"
#include "revision/revision.h"
#include "vipaddr/vipaddr.h"

#include <getopt.h>
#include <inttypes.h>
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <sysexits.h>
#include <unistd.h>

static const char usage[] =
	"usage: aegisctl cluster init [--vip ADDRESS/BITS]... [--shared NAME] [OPTION]...\n"
	"       aegisctl cluster join [--no-check] [OPTION]... TOKEN\n"
	"       aegisctl cluster token [--admin] [--shared NAME] [OPTION]...\n"
	"       aegisctl cluster admin-key [--dir DIR] new | list | add KEY | remove KEY\n"
	"\n"
	"init writes cluster.conf and new keys to DIR, and prints a join token for each role.\n"
	"With --shared, it also makes this machine's configuration the first revision of NAME,\n"
	"and prints one token, which has that name and the admin key.\n"
	"With --shared and no --vip, the machines may be in different places: init and join\n"
	"then write the slow profile, and this machine's public addresses if it has any.\n"
	"join writes the files on another machine; - reads the token from standard input.\n"
	"It first tries the token on the cluster, unless --no-check is given.\n"
	"token prints the tokens again. A token is a secret. With --admin, its node can also\n"
	"run apply. With --shared, its node uses that shared configuration.\n"
	"admin.key signs shared configurations, and init writes the first one. admin-key new\n"
	"writes one on this machine; add and remove change which keys this node accepts.\n"
	"\n"
	"  --role ROLE   balancer, backend or both: this machine's for init (default: both),\n"
	"                or the new node's for token --admin or --shared\n"
	"  --vip ADDRESS/BITS  a virtual IP; token uses it in place of this node's\n"
	"  --address IP  where other nodes reach this machine (default: cluster.advertise,\n"
	"                or from the routing table)\n"
	"  --public-address IP  where visitors reach this machine, as behind a provider's NAT;\n"
	"                repeatable (default: its own addresses, if its IPv4 address is public)\n"
	"  --dir DIR     for the cluster's settings and keys (default: " PATHS_CLUSTER_DIR ")\n"
	"  -f FILE       this machine's configuration file (default: DIR.conf)\n"
	"\n"
	"example: aegisctl cluster init --vip 10.10.10.100/24 --shared web\n";

static const struct role {
	const char *name, *label;
	bool has_vips, has_tls_keys;
} roles[] = {
	{"both", "A node that holds VIPs and terminates TLS", true, true},
	{"balancer", "A balancer, which passes TLS through and gets no certificates", true, false},
	{"backend", "A backend node, which terminates TLS and holds no VIP", false, true},
};

enum { BOTH, BALANCER, BACKEND, ROLES };

struct request {
	const char *dir, *address, *file;
	const struct role *role; /* NULL: not given */
	bool skips_check, is_admin;
	struct token options; /* has the VIPs, the name and the public addresses */
};

static int refuse(int status, const char *message)
{
	fprintf(stderr, "aegisctl: %s\n", message);
	return status;
}

static struct token for_role(const struct token *all, const struct role *role)
{
	struct token t = *all;

	if (!role->has_vips)
		t.fields[TOKEN_VIPS][0] = '\0';
	if (!role->has_tls_keys)
		t.fields[TOKEN_TLS_KEYS][0] = '\0';
	if (role != &roles[BOTH] || t.fields[TOKEN_VIPS][0])
		t.fields[TOKEN_LAYOUT][0] = '\0';
	return t;
}

/* Adds this machine to the peers, with its address in the first VIP's network if it has one. */
static bool add_own_address(const struct request *q, struct token *t)
{
	struct addr_prefix network = {.addr.family = AF_INET};
	char text[ADDR_TEXT_MAX], bits[4];
	struct addr own;

	if (sscanf(t->fields[TOKEN_VIPS], "%63[^/]/%3s", text, bits) == 2 &&
		addr_parse_ip(text, &network.addr))
		network.bits = (uint8_t)(strtoul(bits, NULL, 10) %
					 (network.addr.family == AF_INET ? 32 : 128));
	else if (sscanf(t->fields[TOKEN_PEERS], "%63s", text) == 1 &&
		 addr_parse_ip(text, &network.addr))
		network.bits = 128;
	if (q->address ? !addr_parse_ip(q->address, &own) || !addr_is_local(&own)
		       : !addr_source_for(&network, &own)) {
		refuse(EXIT_FAILURE, q->address ? "--address is not an address of this machine"
						: "the routing table does not show this machine's "
						  "address; set it with --address");
		return false;
	}
	cluster_files_add_address(t, TOKEN_PEERS, addr_format_ip(&own, text));
	return true;
}

/* Replaces this machine's addresses among the peers with cluster.advertise. A new balancer would count
 * any other as a voter that never responds. A token has no ports, so it may have to omit this machine. */
static bool add_advertised_address(const char *advertise, struct token *t)
{
	char peers[TOKEN_FIELD_SIZE], text[ADDR_TEXT_MAX];
	const char *p = memcpy(peers, t->fields[TOKEN_PEERS], sizeof(peers));
	struct addr a;

	t->fields[TOKEN_PEERS][0] = '\0';
	for (int n; sscanf(p, "%63s%n", text, &n) == 1; p += n)
		if (addr_parse_ip(text, &a) && !addr_is_local(&a))
			cluster_files_add_address(t, TOKEN_PEERS, text);
	if (addr_parse_ip(advertise, &a) ||
		(addr_parse(advertise, false, &a) && a.port == TOKEN_PORT))
		cluster_files_add_address(t, TOKEN_PEERS, addr_format_ip(&a, text));
	if (t->fields[TOKEN_PEERS][0])
		return true;
	fprintf(stderr,
		"aegisctl: cluster.advertise is %s, but a token can name only an IP address with "
		"port %d. Run this command on another node, or add --address and correct "
		"cluster.peers on the new node before it starts.\n",
		advertise, TOKEN_PORT);
	return false;
}

/* Returns why an address cannot be a VIP, or NULL. Another program may hold a usable one now. */
static const char *unfit_vip(const struct addr_prefix *vip, const char *own_text)
{
	unsigned size = vip->addr.family == AF_INET ? 32 : 128, ones = 0;
	struct addr own, gateway;
	struct vipaddr_ip ip;

	for (unsigned i = vip->bits; i < size; i++)
		ones += vip->addr.ip[i / 8] >> (7 - i % 8) & 1;
	if (vip->bits < size - 1 && (ones == 0 || (size == 32 && ones == size - vip->bits)))
		return ones ? "the broadcast address" : "the network address";
	if ((own_text && addr_parse_ip(own_text, &own) && addr_ip_eq(&own, &vip->addr)) ||
		(addr_source_for(
			 &(struct addr_prefix){vip->addr, (uint8_t)(vip->bits % size)}, &own) &&
			addr_ip_eq(&own, &vip->addr)))
		return "this machine's own address";
	if (vipaddr_gateway(size == 128, 0, &ip, &(uint32_t){0}) < 0)
		return NULL;
	gateway = addr_from_ipv6(ip.bytes, 0);
	return addr_ip_eq(&gateway, &vip->addr) ? "the default gateway" : NULL;
}

static bool check_vips(const struct request *q)
{
	const char *p = q->options.fields[TOKEN_VIPS], *why;
	char text[ADDR_TEXT_MAX], bits[4];
	struct addr_prefix vip;

	for (int n; sscanf(p, " %63[^/]/%3s%n", text, bits, &n) == 2; p += n) {
		vip.bits = (uint8_t)strtoul(bits, NULL, 10);
		if (!addr_parse_ip(text, &vip.addr) || !(why = unfit_vip(&vip, q->address)))
			continue;
		fprintf(stderr, "aegisctl: --vip %s is %s; choose an unused address\n", text, why);
		return false;
	}
	return true;
}

/* Tests whether visitors reach the nodes of the role `both`, at a VIP or at their own addresses. */
static bool has_front(const struct token *t)
{
	return t->fields[TOKEN_VIPS][0] || t->fields[TOKEN_LAYOUT][0];
}

/* Returns whether the token has the VIPs and keys that the role needs. */
static bool can_offer(const struct token *all, const struct role *r)
{
	return !r->has_tls_keys ||
	       (all->fields[TOKEN_TLS_KEYS][0] && (!r->has_vips || has_front(all)));
}

static const struct role *role_of(const struct token *own)
{
	return !own->fields[TOKEN_TLS_KEYS][0] ? &roles[BALANCER]
					       : &roles[has_front(own) ? BOTH : BACKEND];
}

static void print_join(const struct token *all, const struct role *r)
{
	struct token t = for_role(all, r);
	char text[TOKEN_TEXT_SIZE];

	printf("aegisctl cluster join %s  # %s\n", token_encode(&t, text), r->name);
}

static void print_tokens(const struct token *all)
{
	printf("To add a node, run the command for its role there. It will contact %s.\n"
	       "A token is a secret: it contains keys that give full control of the cluster.\n",
		all->fields[TOKEN_PEERS]);
	for (const struct role *r = roles; r < roles + ROLES; r++) {
		if (!can_offer(all, r))
			continue;
		if (r == &roles[BOTH] && !all->fields[TOKEN_VIPS][0])
			puts("\nA node like this one, which terminates TLS and may be in another "
			     "place:");
		else
			printf("\n%s%s:\n", r->label,
				r->has_vips && !all->fields[TOKEN_VIPS][0]
					? " (without VIPs; see --vip)"
					: "");
		print_join(all, r);
	}
	if (!all->fields[TOKEN_TLS_KEYS][0])
		puts("\nThis machine has no tls.key. For the token of a node that terminates TLS,\n"
		     "run this command on a backend node.");
}

/* Prints one token, and says what it grants. */
static void print_token(const struct token *all, const struct role *r)
{
	print_join(all, r);
	puts("\nThe token is a secret: it contains the cluster's keys.");
	if (all->fields[TOKEN_SHARED][0])
		printf("Its node uses the shared configuration \"%s\".\n",
			all->fields[TOKEN_SHARED]);
	if (all->fields[TOKEN_ADMIN_KEY][0])
		puts("It also contains the admin key, so its node can apply changes to all nodes.");
}

static bool install(const char *dir, const struct token *t)
{
	char path[PATH_MAX];

	if (!cluster_files_write(dir, t))
		return false;
	printf("The cluster's settings and keys are in %s. Add this line to the configuration\n"
	       "file, unless it has the line, `shared` or its own cluster group, and restart "
	       "aegislb:\n"
	       "@include \"%s/cluster.conf\"\n",
		dir, realpath(dir, path) ? path : dir);
	return true;
}

/* The cluster's id is a comment after the key, so it travels with the file and the tokens. */
static void generate_cluster_keys(char text[TOKEN_FIELD_SIZE])
{
	uint64_t id = 0;

	while (id == 0)
		randombytes_buf(&id, sizeof(id));
	seal_ring_generate(text);
	sprintf(text + strlen(text), "# cluster %016" PRIx64 "\n", id);
}

/* Fills the token with the keys of a new cluster, including both halves of its admin key. */
static void generate_keys(struct token *all)
{
	char why[256];
	struct seal_ring *tls_keys;
	struct admin_key key;

	generate_cluster_keys(all->fields[TOKEN_KEYS]);
	seal_ring_generate(all->fields[TOKEN_TLS_KEYS]);
	tls_keys = seal_ring_parse(span_str(all->fields[TOKEN_TLS_KEYS]), "", why, sizeof(why));
	admin_key_generate_for(tls_keys, &key);
	seal_ring_free(tls_keys);
	admin_list_put(all, &(struct admin_list){.keys = {key.public}, .n = 1});
	admin_key_format(&key, all->fields[TOKEN_ADMIN_KEY]);
	sodium_memzero(&key, sizeof(key));
}

static bool wants_places(const struct request *q)
{
	return q->options.fields[TOKEN_SHARED][0] && !q->options.fields[TOKEN_VIPS][0] &&
	       (!q->role || q->role == &roles[BOTH]);
}

static bool begin_places(const struct request *q, struct token *all)
{
	snprintf(all->fields[TOKEN_LAYOUT], TOKEN_FIELD_SIZE, TOKEN_PLACES);
	snprintf(all->fields[TOKEN_PROFILE], TOKEN_FIELD_SIZE, "slow");
	places_find_public(all);
	return (!q->address && places_use_public(all)) || add_own_address(q, all);
}

static int run_init_shared(const struct request *q)
{
	struct token all = q->options;
	const struct role *role;

	if (!check_vips(q) || !(wants_places(q) ? begin_places(q, &all) : add_own_address(q, &all)))
		return EXIT_FAILURE;
	generate_keys(&all);
	role = q->role ? q->role : role_of(&all);
	if (!role->has_vips)
		all.fields[TOKEN_VIPS][0] = '\0';
	if (!sharing_begin(q->file, q->dir, role->has_tls_keys, &all))
		return EXIT_FAILURE;
	printf("\nNext, restart aegislb on this machine: systemctl restart aegislb\n"
	       "Then run this command on the other machine. Allow UDP and TCP port %d between the "
	       "two.\n\n",
		TOKEN_PORT);
	print_token(&all, role);
	if (!role->has_tls_keys && all.fields[TOKEN_TLS_KEYS][0]) {
		puts("\nThis machine does not keep tls.key, so save the backend nodes' token now:");
		all.fields[TOKEN_SHARED][0] = all.fields[TOKEN_ADMIN_KEY][0] = '\0';
		print_join(&all, &roles[BACKEND]);
	}
	return EXIT_SUCCESS;
}

static int run_init(const struct request *q)
{
	struct token all = q->options, own;
	char path[PATH_MAX];

	if (!cluster_files_are_absent(q->dir) || !check_vips(q) || !add_own_address(q, &all))
		return EXIT_FAILURE;
	generate_keys(&all);
	own = for_role(&all, q->role ? q->role : roles);
	if (!install(q->dir, &own))
		return EXIT_FAILURE;
	all.fields[TOKEN_ADMIN_KEY][0] = '\0';
	snprintf(path, sizeof(path), "%s/" ADMIN_KEY_FILE, q->dir);
	printf("\n\"aegisctl apply\" signs with %s. Keep a copy of it.\n", path);
	puts(own.fields[TOKEN_TLS_KEYS][0] ? ""
					   : "\nThis machine does not keep tls.key, so save the "
					     "backend nodes' token now.");
	print_tokens(&all);
	return EXIT_SUCCESS;
}

/* Prints the one token that --admin or --shared asks for. `own` is this node's role. */
static int offer_token(const struct request *q, struct token *all, const struct role *own)
{
	const struct role *role = q->role			     ? q->role
				  : q->options.fields[TOKEN_VIPS][0] ? role_of(all)
								     : own;
	char name[REVISION_NAME_SIZE];

	if (!can_offer(all, role))
		return refuse(EXIT_FAILURE, all->fields[TOKEN_TLS_KEYS][0]
						    ? "this machine has no VIPs; add --vip"
						    : "this machine has no tls.key; run this "
						      "command on a node that terminates TLS");
	if (q->is_admin && !cluster_files_read_admin_key(q->dir, all))
		return EXIT_FAILURE;
	memcpy(all->fields[TOKEN_SHARED], q->options.fields[TOKEN_SHARED], TOKEN_FIELD_SIZE);
	/* A node of another role needs other settings. */
	if (q->is_admin && !all->fields[TOKEN_SHARED][0] && role == own)
		own_file_shared_name(q->file, all->fields[TOKEN_SHARED]);
	printf("Run this command on the new node. It will contact %s.\n\n",
		all->fields[TOKEN_PEERS]);
	print_token(all, role);
	if (all->fields[TOKEN_SHARED][0] && role == own && own_file_shared_name(q->file, name) &&
		strcmp(name, all->fields[TOKEN_SHARED]) != 0)
		printf("Check that name: this node has the same role, but uses \"%s\".\n", name);
	return EXIT_SUCCESS;
}

static int run_token(const struct request *q)
{
	struct token all = {0};
	const char *advertise = all.fields[TOKEN_ADVERTISE];
	const struct role *own;

	if (!check_vips(q) || !cluster_files_read(q->dir, &all))
		return EXIT_FAILURE;
	own = role_of(&all);
	if (q->options.fields[TOKEN_VIPS][0])
		memcpy(all.fields[TOKEN_VIPS], q->options.fields[TOKEN_VIPS], TOKEN_FIELD_SIZE);
	if (advertise[0] && !q->address ? !add_advertised_address(advertise, &all)
					: !add_own_address(q, &all))
		return EXIT_FAILURE;
	if (all.fields[TOKEN_LAYOUT][0] && !places_read_hosts(q->file, &all) &&
		!all.fields[TOKEN_PUBLIC][0])
		return refuse(EXIT_FAILURE, "a token must list this machine's private sites, but "
					    "its configuration does not load; see \"aegislb -c\"");
	if (q->is_admin || q->options.fields[TOKEN_SHARED][0])
		return offer_token(q, &all, own);
	print_tokens(&all);
	return EXIT_SUCCESS;
}

static int join_shared(const struct request *q, const struct token *t, const char *finding)
{
	if (!cluster_files_write(q->dir, t))
		return EXIT_FAILURE;
	cluster_files_touch(q->dir);
	printf("The cluster's settings and keys are in %s.%s\n", q->dir,
		t->fields[TOKEN_ADMIN_KEY][0] ? " With its admin key, this node can apply changes."
					      : "");
	if (!own_file_use_shared(q->file, q->dir, t->fields[TOKEN_SHARED]))
		return EXIT_FAILURE;
	if (t->fields[TOKEN_LAYOUT][0])
		places_print_join(t, q->dir, q->file);
	printf("\n%s%sNext, restart aegislb on this machine: systemctl restart aegislb\n", finding,
		finding[0] ? "\n" : "");
	return EXIT_SUCCESS;
}

static int run_join(const struct request *q, const char *text)
{
	char finding[PROBE_TEXT_SIZE] = "";
	struct textfile input = {0};
	struct token t;
	const char *error;
	int failure = 0;

	if (strcmp(text, "-") == 0)
		failure = textfile_read(
			"-", TOKEN_TEXT_SIZE, TEXTFILE_STREAM | TEXTFILE_NORMALIZE, &input);
	if (failure) {
		cluster_files_fail("read a token from", "standard input", failure);
		return EXIT_FAILURE;
	}
	error = token_decode_pasted(input.text ? input.text : text, &t);
	textfile_release(&input);
	if (error)
		return refuse(EXIT_FAILURE, error);
	if (q->options.fields[TOKEN_PUBLIC][0] && !t.fields[TOKEN_LAYOUT][0])
		return refuse(EXIT_FAILURE,
			"--public-address needs a token of the role both, from a cluster that has "
			"public addresses instead of a VIP, so nothing was written");
	if (!q->skips_check && !cluster_probe(&t, finding))
		return refuse(EXIT_FAILURE, finding);
	if (t.fields[TOKEN_LAYOUT][0]) {
		memcpy(t.fields[TOKEN_PUBLIC], q->options.fields[TOKEN_PUBLIC], TOKEN_FIELD_SIZE);
		places_find_public(&t);
		places_use_public(&t);
	}
	if (!places_may_join(&t))
		return EXIT_FAILURE;
	if (t.fields[TOKEN_SHARED][0])
		return join_shared(q, &t, finding);
	if (!install(q->dir, &t))
		return EXIT_FAILURE;
	cluster_files_touch(q->dir);
	if (t.fields[TOKEN_LAYOUT][0])
		places_print_join(&t, q->dir, q->file);
	if (finding[0])
		printf("\n%s\n", finding);
	return EXIT_SUCCESS;
}

/* Returns an error message, or NULL. */
static const char *read_option(struct request *q, int option)
{
	switch (option) {
	case 'v':
		if (!token_is_address(TOKEN_VIPS, optarg))
			return "--vip expects an address with a prefix length, such as "
			       "10.10.10.100/24";
		cluster_files_add_address(&q->options, TOKEN_VIPS, optarg);
		return NULL;
	case 'r':
		for (q->role = roles; q->role < roles + ROLES; q->role++)
			if (strcmp(q->role->name, optarg) == 0)
				return NULL;
		return "--role expects balancer, backend or both";
	case 'a':
		q->address = optarg;
		return token_is_address(TOKEN_PEERS, optarg) ? NULL
							     : "--address expects an IP address";
	case 'p':
		return places_add_public(&q->options, optarg);
	case 's':
		if (!revision_is_name(optarg))
			return "--shared expects a name such as web: up to 32 letters, digits, "
			       "'-', '_' and '.'";
		snprintf(q->options.fields[TOKEN_SHARED], TOKEN_FIELD_SIZE, "%s", optarg);
		return NULL;
	case 'A':
		q->is_admin = true;
		return NULL;
	case 'f':
		q->file = optarg;
		return optarg[0] && strlen(optarg) < PATH_MAX / 2 ? NULL : "-f expects a file";
	case 'n':
		q->skips_check = true;
		return NULL;
	case 'd':
		q->dir = optarg;
		return optarg[0] && strlen(optarg) < PATH_MAX / 2 ? NULL
								  : "--dir expects a directory";
	default:
		return "unknown option or missing value; see \"aegisctl cluster --help\"";
	}
}

int cluster_command(char *const *words, int n)
{
	static const struct option options[] = {{"vip", required_argument, NULL, 'v'},
		{"role", required_argument, NULL, 'r'}, {"address", required_argument, NULL, 'a'},
		{"dir", required_argument, NULL, 'd'}, {"no-check", no_argument, NULL, 'n'},
		{"shared", required_argument, NULL, 's'}, {"admin", no_argument, NULL, 'A'},
		{"public-address", required_argument, NULL, 'p'},
		{"file", required_argument, NULL, 'f'}, {"help", no_argument, NULL, 'h'}, {0}};
	struct request q = {.dir = PATHS_CLUSTER_DIR};
	const char *verb, *error;
	bool has_token_options;
	char file[PATH_MAX];
	int option;

	optind = opterr = 0;
	while ((option = getopt_long(n, words, "hf:", options, NULL)) != -1) {
		if (option == 'h')
			return fputs(usage, stdout) < 0;
		if ((error = read_option(&q, option)))
			return refuse(EX_USAGE, error);
	}
	if (sodium_init() < 0)
		return refuse(EXIT_FAILURE, "cannot initialise libsodium");
	verb = optind < n ? words[optind] : "";
	has_token_options = q.role || q.address || q.is_admin || q.options.fields[TOKEN_VIPS][0] ||
			    q.options.fields[TOKEN_SHARED][0];
	if (q.options.fields[TOKEN_PUBLIC][0] && q.options.fields[TOKEN_VIPS][0])
		return refuse(EX_USAGE, "--public-address is for machines that share no VIP; leave "
					"out either it or --vip");
	if (q.options.fields[TOKEN_PUBLIC][0] && strcmp(verb, "join") != 0 &&
		(strcmp(verb, "init") != 0 || !wants_places(&q)))
		return refuse(EX_USAGE, "--public-address is only for join, and for init with "
					"--shared and the role both");
	if (!q.file)
		q.file = own_file_default(q.dir, file);
	if (strcmp(verb, "init") == 0 && optind + 1 == n && !q.is_admin)
		return q.options.fields[TOKEN_SHARED][0] ? run_init_shared(&q) : run_init(&q);
	if (strcmp(verb, "token") == 0 && optind + 1 == n &&
		(!q.role || q.is_admin || q.options.fields[TOKEN_SHARED][0]))
		return run_token(&q);
	if (strcmp(verb, "join") == 0 && optind + 2 == n && !has_token_options)
		return run_join(&q, words[optind + 1]);
	if (strcmp(verb, "admin-key") == 0 && optind + 3 >= n && !has_token_options)
		return admin_keys_command(q.dir, q.file,
			optind + 1 < n ? words[optind + 1] : "list",
			optind + 2 < n ? words[optind + 2] : NULL);
	fputs(usage, stderr);
	return EX_USAGE;
}

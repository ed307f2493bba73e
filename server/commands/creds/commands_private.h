/* commands_private.h: the command line of `midge creds`, and the commands that it selects. Private to this
 * directory.
 *
 * The rules of creds_private.h hold: there is one thread, and an error ends the program. */
#ifndef SERVER_CREDS_COMMANDS_PRIVATE_H
#define SERVER_CREDS_COMMANDS_PRIVATE_H

#include "account/grants.h"
#include "server/commands/creds/creds_private.h"

#include <getopt.h>

#define UNLIMITED                                                                                           \
    "{\"subs\":-1,\"data\":-1,\"payload\":-1,\"imports\":-1,\"exports\":-1,\"wildcards\":true,\"conn\":-1," \
    "\"leaf\":-1}"
#define SYSTEM "SYS"

enum {
    OPT_CONNECTIONS = 256,
    OPT_PAYLOAD,
    OPT_SUBSCRIPTIONS,
    OPT_DISK,
    OPT_MEMORY,
    OPT_EXPORT_STREAM,
    OPT_EXPORT_SERVICE,
    OPT_IMPORT_STREAM,
    OPT_IMPORT_SERVICE,
    OPT_REMOVE_EXPORT,
    OPT_REMOVE_IMPORT,
    OPT_PRIVATE,
    OPT_RESPONSE_TYPE,
    OPT_TOKEN,
    OPT_TAG,
    OPT_ALLOW_RESPONSES,
    OPT_RESPONSE_TTL,
    OPT_PUBLISH,
    OPT_SUBSCRIBE,
    OPT_NO_PUBLISH,
    OPT_NO_SUBSCRIBE,
    OPT_GRANT, /* The first of the grant options, which follow in the order of enum grant_kind. */
    OPT_EXPIRES = OPT_GRANT + GRANT_KINDS,
    OPT_BEARER,
    OPT_RESOLVER,
};

extern const struct option creds_options[];

/* One option of the command line. Each command reads the options that apply to it. */
struct given {
    int id;
    const char *value;
    bool used; /* For --token: an import has used this activation token. */
};
struct call {
    struct given *given;
    size_t count;
    char **operands;
    int operand_count;
};

/* ---- call.c ---- */

const char *option_name(int id);
void call_refuse_inapplicable_options(const struct call *c, int from, int to);
/* Returns the last use of an option, or NULL. */
const struct given *call_find_option(const struct call *c, int id);
/* Ends the program if the option `id` is given without the option `one` or the option `other`. */
void call_require_companion_option(const struct call *c, int id, int one, int other);
const char *call_operand(const struct call *c, int i, const char *what);
/* Returns the value of a limit option as a JSON number. Limits in bytes accept the units of the configuration
 * file, as in 1G or 512MB. */
slice call_option_as_json_number(const struct given *g);
/* Ends the program if a server would refuse the JWT. */
void check_signed(slice text);

/* ---- user_commands.c ---- */

/* Ends the program unless the entry is a subject or, where `queue` allows it, a subject and a queue name. */
void check_rule(const char *entry, bool queue);
/* Returns the value of an option in seconds. The value is a duration, or a number of days such as 30d. */
int64_t lifetime(const struct given *g);
slice with_tag(slice nats, const char *tag);
void make_user(const struct call *c, const char *account, const char *user);
void run_renew(const struct call *c);
void run_user(const struct call *c);

/* ---- account_commands.c ---- */

void make_account(const struct call *c, const char *name);
void run_account(const struct call *c);
void run_revoke(const struct call *c);
void run_activate(const struct call *c);
void run_deactivate(const struct call *c);
void run_ls(const struct call *c);

/* ---- operator_commands.c ---- */

void run_operator(const struct call *c);
void run_config(const struct call *c);

/* ---- key_commands.c ---- */

void run_key(const struct call *c);
void run_show(const struct call *c);

#endif

/* midge account info: the connection, and the account's use of JetStream. */
#include "server/commands/cli/api.h"
#include "server/commands/cli/commands.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"

const struct flag account_info_flags[] = {FLAG_JSON, FLAGS_END};

static void print_use(const char *label, slice use, const char *member, const char *limit,
                      slice (*text_of)(int64_t))
{
    output_field(label, cli_format("%.*s of %.*s", CLI_S(text_of(json_get_int(use, member))),
                                   CLI_S(text_of(json_get_int(json_get(use, "limits"), limit)))));
}

static void print_tier(slice use)
{
    print_use("Storage", use, "storage", "max_storage", output_size);
    print_use("Memory", use, "memory", "max_memory", output_size);
    print_use("Streams", use, "streams", "max_streams", output_count);
    output_field("Consumers", output_count(json_get_int(use, "consumers")));
    output_field("Consumers per stream", output_count(json_get_int(use, "limits.max_consumers")));
    output_field("Streams need a size",
                 slice_str(json_get_bool(use, "limits.max_bytes_required") ? "yes" : ""));
}

void run_account_info(void)
{
    connection_info();
    slice user = json_get(api_optional(SLICE_LIT("$SYS.REQ.USER.INFO"), SLICE_EMPTY), "data");
    slice js = json_set(api_optional(api_subject(SLICE_LIT("INFO")), SLICE_EMPTY), "type", SLICE_EMPTY);
    const struct codec_info *server = connection_info();
    bool has_jetstream = json_get(js, "streams").len > 0 && api_error(js) == 0;
    if (flag_on("json")) {
        slice all = json_set(SLICE_LIT("{}"), "server", json_of_text(server->server_name));
        json_print(json_set(json_set(all, "user", user), "jetstream", has_jetstream ? js : SLICE_EMPTY));
        return;
    }
    output_line("Connection");
    output_field("User", json_get_text(user, "user"));
    output_field("Account",
                 json_get_text(user, json_get(user, "account_name").len > 0 ? "account_name" : "account"));
    output_field("Permissions", json_get(user, "permissions"));
    output_field("Server",
                 cli_format("%.*s at %.*s", CLI_S(server->server_name), CLI_S(connection_address())));
    output_field("Version", cli_format("%.*s (%.*s)", CLI_S(server->version), CLI_S(server->go)));
    output_field("Cluster", server->cluster);
    output_field("Maximum payload", output_size(server->max_payload));
    if (!has_jetstream) {
        output_line("JetStream: %s", api_error(js) != 0 ? cli_str(json_get_text(js, "error.description"))
                                                        : "not available to this user");
        return;
    }
    output_line("JetStream");
    output_field("Domain", json_get_text(js, "domain"));
    output_field("API requests",
                 cli_format("%lld, of which %lld failed", (long long)json_get_int(js, "api.total"),
                            (long long)json_get_int(js, "api.errors")));
    if (json_item_count(json_get(js, "tiers")) == 0)
        print_tier(js);
    for (struct json_walk w = json_walk_of(json_get(js, "tiers")); json_next(&w);) {
        output_line("JetStream tier %.*s", CLI_S(w.key));
        print_tier(w.value);
    }
}

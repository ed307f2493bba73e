/* Takes and releases a lease on each stream during an account's backup, so that the backup misses no job that
 * workers move between streams meanwhile (jetstream/node/backup/lease.h). */
#include "server/commands/cli/account.h"
#include "server/commands/cli/api.h"
#include "server/commands/cli/arguments.h"
#include "server/commands/cli/json.h"

#define RENEW_INTERVAL NS_PER_SECOND

/* A server without leases answers a lease request with API_INVALID_JSON or API_BAD_DELIVER_SUBJECT. */
enum { API_BAD_DELIVER_SUBJECT = 10015, LEASE_ID_LEN = 22 };

static slice send_lease_request(const struct account_stream *s, const char *member, slice id,
                                bool has_consumers)
{
    slice body = json_set(SLICE_LIT("{}"), member, json_of_text(id));
    return api_try(cli_format("STREAM.SNAPSHOT.%s", s->name),
                   json_set(body, "no_consumers", has_consumers ? SLICE_EMPTY : SLICE_LIT("true")));
}

/* MQTT streams need no lease. The backup saves the session streams before $MQTT_msgs (account_order.c), and
 * no worker moves messages between them. */
static bool is_mqtt_stream(const struct account_stream *s)
{
    return slice_starts(slice_str(s->name), SLICE_LIT("$MQTT_"));
}

static bool may_be_consumed_during_backup(slice info)
{
    return json_get_int(info, "state.consumer_count") > 0 ||
           !slice_eq_str(json_get_text(info, "config.retention"), "limits");
}

const struct account_stream *account_leases_take(struct account_streams all)
{
    slice id = cli_random_text(LEASE_ID_LEN);
    const struct account_stream *unleased = NULL;
    bool is_wanted = flag_number("lease", 1) != 0, is_offered = true;
    for (struct account_stream *s = all.items; s < all.items + all.count; s++) {
        if (s->taken || is_mqtt_stream(s))
            continue;
        if (is_wanted && is_offered) {
            account_redrives_before(s);
            struct arena *outer = cli_scope_begin();
            int64_t error =
                api_error(send_lease_request(s, "midge_lease", id, flag_number("consumers", 1) != 0));
            cli_scope_end(outer);
            is_offered = error != API_INVALID_JSON && error != API_BAD_DELIVER_SUBJECT;
        }
        /* After any other error the lease counts as taken, and account_leases_release reports the failure. */
        if (is_wanted && is_offered) {
            s->lease = id;
            connection_publish_periodically(cli_format("$JS.SNAPSHOT.ACK.lease.%.*s", CLI_S(id)),
                                            RENEW_INTERVAL);
        } else if (unleased == NULL && may_be_consumed_during_backup(s->info)) {
            unleased = s;
        }
    }
    return unleased;
}

void account_leases_warn_if_missing(const struct account_stream *unleased)
{
    if (unleased != NULL)
        cli_note("warning: %s, so the backup can lack jobs that workers have moved meanwhile from a stream "
                 "such as %s to one that was saved before it",
                 flag_number("lease", 1) != 0 ? "the server offers no lease" : "--no-lease is given",
                 unleased->name);
}

/* Returns a saved stream other than `but` that has stored a published message since its backup, or NULL. */
static const struct account_stream *find_stream_written_since_backup(struct account_streams all,
                                                                     const struct account_stream *but)
{
    for (const struct account_stream *s = all.items; s < all.items + all.count; s++) {
        if (s != but && s->directory != NULL && json_get(s->config, "subjects").len > 0 &&
            json_get_int(api_stream_info(s->name), "state.last_seq") > s->backup.totals.last_seq)
            return s;
    }
    return NULL;
}

void account_leases_release(struct account_streams all, const struct account_stream *s)
{
    if (s->lease.len == 0 || api_error(send_lease_request(s, "midge_release", s->lease, false)) == 0)
        return;
    slice info = api_stream_info(s->name);
    const struct account_stream *grown =
        info.len > 0 && may_be_consumed_during_backup(info) ? find_stream_written_since_backup(all, s) : NULL;
    if (grown != NULL)
        cli_fail(
            CLI_FAILED,
            "the backup may lack jobs that have moved from stream %s to %s, because its lease has lapsed: "
            "the stream has changed its leader, or is near a limit. Repeat the backup, pause the workers, "
            "or accept that with --no-lease",
            s->name, grown->name);
}

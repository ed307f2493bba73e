#include "server/commands/cli/gets.h"

#include "server/commands/cli/api.h"
#include "server/commands/cli/json.h"

#define SILENCE_MAX (2 * NS_PER_SECOND)

enum { WIDTH_MIN = 2, WIDTH_MAX = 1024, BYTES_MAX = 4 << 20, WASTE_MAX = 16 };

/* Requests the first match at or after each of `count` adjacent sequences. A reply that is missing after
 * SILENCE_MAX stays empty, as after a reconnect. */
static void request_batch(const struct gets *g, size_t count, slice *replies)
{
    slice subject = api_subject(cli_format("STREAM.MSG.GET.%s", g->stream)), filter = json_of_text(g->filter);
    slice *inboxes = cli_alloc(count * sizeof *inboxes);
    struct nats_message m;
    for (size_t i = 0; i < count; i++) {
        inboxes[i] = connection_inbox();
        replies[i] = SLICE_EMPTY;
        connection_publish(subject, inboxes[i], SLICE_EMPTY,
                           cli_format("{\"seq\":%lld,\"next_by_subj\":%.*s}",
                                      (long long)api_sum(g->next, (int64_t)i), CLI_S(filter)));
    }
    for (size_t first = 0; first < count && connection_next(&m, cli_now() + SILENCE_MAX);) {
        size_t i = first;
        while (i < count && !slice_eq(inboxes[i], m.subject))
            i++;
        if (i < count) {
            replies[i] = m.payload;
            inboxes[i] = SLICE_EMPTY;
        }
        while (first < count && inboxes[first].len == 0)
            first++;
    }
}

int64_t gets_request_last_sequence(const char *stream, slice filter, slice what)
{
    const slice reply = api_try(cli_format("STREAM.MSG.GET.%s", stream),
                                json_set(SLICE_LIT("{}"), "last_by_subj", json_of_text(filter)));
    if (api_error(reply) != API_NO_MESSAGE)
        return json_get_int(api_check(reply, what), "message.seq");
    if (!slice_eq_str(filter, ">"))
        return 0;
    /* For ">" a server looks only at the last sequence, whose message may have been removed. So ask with two
     * filters that together also match every subject. */
    const int64_t of_one_token = gets_request_last_sequence(stream, SLICE_LIT("*"), what),
                  of_several = gets_request_last_sequence(stream, SLICE_LIT("*.>"), what);
    return of_one_token > of_several ? of_one_token : of_several;
}

static size_t least(size_t a, size_t b)
{
    return a < b ? a : b;
}

size_t gets_next(struct gets *g, size_t most, slice **messages)
{
    size_t wanted = g->width < WIDTH_MIN ? WIDTH_MIN : g->width, found = 0;
    if (g->next > g->last)
        return 0;
    most = (uint64_t)(g->last - g->next) < most ? (size_t)(g->last - g->next) + 1 : most;
    size_t count = least(least(wanted, most), BYTES_MAX / (g->largest + 1) + 1);
    slice *replies = *messages = cli_alloc(count * sizeof *replies);
    request_batch(g, count, replies);
    for (size_t i = 0; i < count; i++) {
        slice message = json_get(replies[i], "message");
        int64_t seq = json_get_int(message, "seq");
        if (seq < 1 || seq > g->last)
            break;
        if (seq < g->next) /* An earlier request has returned the same message. */
            continue;
        g->next = api_sum(seq, 1);
        g->largest = message.len > g->largest ? message.len : g->largest;
        replies[found++] = message;
    }
    /* Where few sequences match, most requests would return the same message. */
    g->width = least(least(2 * count, found > 1 ? found * WASTE_MAX : WASTE_MAX / 2), WIDTH_MAX);
    return found;
}

#include "server/commands/cli/held.h"

#include "server/commands/cli/api.h"
#include "server/commands/cli/arguments.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"

#include <midge/headers.h>

static slice header_of(slice headers, const char *name)
{
    slice value;
    return codec_headers_get(headers, slice_str(name), &value) ? value : SLICE_EMPTY;
}

static slice get_message_if_permitted(slice stream, int64_t seq)
{
    return json_get(api_optional(api_subject(cli_format("STREAM.MSG.GET.%.*s", CLI_S(stream))),
                                 json_set(SLICE_LIT("{}"), "seq", json_of_int(seq))),
                    "message");
}

struct held_job held_find_original_of_dead_letter(const char *stream, int64_t seq)
{
    const slice headers = json_get_bytes(get_message_if_permitted(slice_str(stream), seq), "hdrs");
    const struct held_job none = {.seq = 0},
                          job = {header_of(headers, "Midge-Dead-Letter-Stream"),
                                 header_of(headers, "Midge-Dead-Letter-Consumer"),
                                 json_get_int(header_of(headers, "Midge-Dead-Letter-Sequence"), "")};
    if (job.seq <= 0 || !name_is_token(cli_str(job.stream)) || !name_is_token(cli_str(job.consumer)) ||
        header_of(headers, "Nats-Stream-Source").len > 0 || header_of(headers, "Nats-Stream").len > 0 ||
        json_get(api_optional(api_subject(cli_format("STREAM.INFO.%s", stream)), SLICE_EMPTY),
                 "config.mirror")
                .len > 0)
        return none;
    const slice info = api_optional(
        api_subject(cli_format("CONSUMER.INFO.%.*s.%.*s", CLI_S(job.stream), CLI_S(job.consumer))),
        SLICE_EMPTY);
    if (json_get_int(info, "midge_dead_letter.held") == 0)
        return none;
    /* Compare the timestamps too. A dead letter from a deleted stream of the same name, or from another
     * account, would carry the sequence of an unrelated message. */
    const int64_t stored = json_get_time(get_message_if_permitted(job.stream, job.seq), "time");
    return stored != 0 && stored == json_get_time(
                                        json_of_text(header_of(headers, "Midge-Dead-Letter-Time-Stamp")), "")
               ? job
               : none;
}

void held_send_release_request(struct held_job job)
{
    const slice what = cli_format("consumer %.*s > %.*s", CLI_S(job.stream), CLI_S(job.consumer));
    const slice request =
        cli_format("{\"start_seq\":%lld,\"end_seq\":%lld}", (long long)job.seq, (long long)job.seq);
    slice reply;
    cli_add_to_failure("the dead letter is deleted, but its job stays held until `midge consumer release`");
    do
        reply = api_call(
            what, cli_format("CONSUMER.RELEASE.%.*s.%.*s", CLI_S(job.stream), CLI_S(job.consumer)), request);
    while (json_get_bool(reply, "more") && json_get_int(reply, "released") == 0);
    cli_add_to_failure(NULL);
    if (json_get_int(reply, "released") > 0)
        output_line("Its job, message %lld, was released from %.*s", (long long)job.seq, CLI_S(what));
}

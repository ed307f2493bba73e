#include "server/commands/cli/template.h"

#include "base/env.h"
#include "server/commands/cli/arguments.h"
#include "server/commands/cli/json.h"

#include <midge/headers.h>
#include <stdlib.h>
#include <time.h>

enum { ID_LEN = 22, RANDOM_MAX = 64 << 20 };

/* Returns a random text for {{Random}}. `bounds` has its least and greatest length. */
static slice random_text(slice bounds)
{
    char *middle, *end;
    uint32_t random;
    long long least = strtoll(cli_str(bounds), &middle, 10), most = strtoll(middle, &end, 10);
    if (end == middle || *end != '\0' || least < 0 || most < least || most > RANDOM_MAX)
        cli_fail(CLI_USAGE, "{{Random}} takes the least and the greatest length, as in {{Random 10 100}}");
    env_random(cli_env(), &random, sizeof random);
    return cli_random_text((size_t)(least + random % (most - least + 1)));
}

static slice clock_time(void)
{
    time_t now = (time_t)(env_wall_ns(cli_env()) / NS_PER_SECOND);
    struct tm t = {0};
    localtime_r(&now, &t);
    return cli_format("%d:%02d%s", (t.tm_hour + 11) % 12 + 1, t.tm_min, t.tm_hour < 12 ? "AM" : "PM");
}

/* Sets *value to the expansion of the template `words`. Returns false for an unknown template. */
static bool value_of(slice words, int64_t n, const slice *request, slice *value)
{
    slice word = cli_split(&words, ' ');
    word = slice_from(word, slice_starts(word, SLICE_LIT(".")));
    if (slice_eq_str(word, "Random"))
        *value = random_text(words);
    else if (words.len > 0 || !names_have("Count Cnt Time TimeStamp Unix UnixNano ID Request", word))
        return false;
    else if (names_have("Count Cnt", word))
        *value = json_of_int(n);
    else if (slice_eq_str(word, "Time"))
        *value = clock_time();
    else if (slice_eq_str(word, "TimeStamp"))
        *value = cli_format("%.19sZ", cli_str(json_get_text(json_of_time(0), "")));
    else if (names_have("Unix UnixNano", word))
        *value = json_of_int(env_wall_ns(cli_env()) / (slice_eq_str(word, "Unix") ? NS_PER_SECOND : 1));
    else if (slice_eq_str(word, "ID"))
        *value = cli_random_text(ID_LEN);
    else if (request != NULL)
        *value = *request;
    return request != NULL || !slice_eq_str(word, "Request");
}

slice template_fill(slice text, int64_t n, const slice *request)
{
    struct codec_out out = cli_buffer();
    if (flag_number("templates", 1) == 0)
        return text;
    while (text.len > 0) {
        slice rest = slice_from(text, 2), value = slice_make(slice_ptr(text), 1);
        slice words = slice_starts(text, SLICE_LIT("{{")) ? cli_split(&rest, '}') : SLICE_EMPTY;
        bool replaced =
            words.len > 0 && slice_starts(rest, SLICE_LIT("}")) && value_of(words, n, request, &value);
        codec_out_put(&out, value);
        text = slice_from(replaced ? rest : text, 1);
    }
    return codec_out_slice(&out);
}

slice given_headers(void)
{
    struct codec_out out = cli_buffer();
    const char *text;
    if (!flag_given("header"))
        return SLICE_EMPTY;
    codec_headers_begin(&out, 0, SLICE_EMPTY);
    for (size_t i = 0; (text = flag_text_at("header", i)) != NULL; i++) {
        slice value = slice_str(text), name = cli_split(&value, ':');
        if (strchr(text, ':') == NULL || name.len == 0 || strpbrk(text, "\r\n") != NULL ||
            strpbrk(cli_str(name), " \t") != NULL)
            cli_fail(CLI_USAGE, "--header takes NAME:VALUE on one line, not \"%s\"", text);
        codec_headers_field_unchecked(&out, name, cli_split(&value, '\n'));
    }
    codec_headers_end(&out);
    return codec_out_slice(&out);
}

/* A libFuzzer mutator for inputs that are text with JSON in it, and perhaps steps that start with "\n@".
 *
 * Nearly every blind mutation of such an input makes a syntax error, which the grammars' own harnesses cover
 * far more cheaply. Most mutations here keep the syntax: they add a member that the server knows, replace a
 * number or a word by an extreme one, or copy, move and drop whole steps. The rest are libFuzzer's own. */
#include "fuzz.h"
#include "jetstream/config/consumer_config.h"

#include <ctype.h>
#include <stdio.h>

size_t LLVMFuzzerMutate(uint8_t *data, size_t size, size_t max_size);
size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t max_size, unsigned seed);
size_t LLVMFuzzerCustomCrossOver(const uint8_t *first, size_t first_size, const uint8_t *second,
                                 size_t second_size, uint8_t *out, size_t max_size, unsigned seed);

#define PICK(in, list) ((list)[below(in, sizeof(list) / sizeof((list)[0]))])

enum { PIECE_MAX = 1024 };

static const char *const numbers[] = {"0",
                                      "1",
                                      "2",
                                      "3",
                                      "-1",
                                      "-2",
                                      "100",
                                      "65535",
                                      "65536",
                                      "1000000",
                                      "100000000",
                                      "1000000000",
                                      "2147483647",
                                      "2147483648",
                                      "4294967295",
                                      "4294967296",
                                      "4611686018427387904",
                                      "9223372036854775806",
                                      "9223372036854775807",
                                      "-9223372036854775808",
                                      "18446744073709551614",
                                      "18446744073709551615"};

static const char *const words[] = {"",
                                    "*",
                                    ">",
                                    "s.>",
                                    "s.*",
                                    "s.a",
                                    "a..b",
                                    ".",
                                    "S",
                                    "T",
                                    "C",
                                    "A",
                                    "SYS",
                                    "_I.1",
                                    "_I.d",
                                    "$JS.API.>",
                                    "$MQTT_msgs",
                                    "$MQTT_sess",
                                    "#",
                                    "+",
                                    "a b",
                                    "a\\r\\nb",
                                    "\\u0000",
                                    "..",
                                    "../x",
                                    "~F",
                                    "~R",
                                    "~ff",
                                    "{{wildcard(1)}}",
                                    "null",
                                    "2026-01-01T00:00:01Z",
                                    "9999-12-31T23:59:59Z",
                                    "0001-01-01T00:00:00Z",
                                    "never",
                                    "1ns",
                                    "2562047h"};

/* The values of the members that have a reader of their own. */
static const char *const choices[] = {"interest",
                                      "workqueue",
                                      "memory",
                                      "new",
                                      "s2",
                                      "async",
                                      "all",
                                      "last",
                                      "none",
                                      "explicit",
                                      "flow_control",
                                      "last_per_subject",
                                      "by_start_sequence",
                                      "by_start_time",
                                      "original",
                                      "overflow",
                                      "pinned_client",
                                      "prioritized",
                                      "2026-01-01T00:00:01Z",
                                      "9999-12-31T23:59:59Z"};

static const char *const steps[] = {"\n@#",
                                    "\n@*",
                                    "\n@^",
                                    "\n@#2",
                                    "\n@*3",
                                    "\n@^2",
                                    "\n@-",
                                    "\n@k:x",
                                    "\n@k;~F",
                                    "\n@=",
                                    "\n@+3",
                                    "\n@+7",
                                    "\n@a.",
                                    "\n@m.",
                                    "\n@n.",
                                    "\n@a_",
                                    "\n@a:PUB s.a _I.1\nx",
                                    "\n@a SUB > 9",
                                    "\n@a:PUB $JS.API.STREAM.DELETE.S _I.1",
                                    "\n@a;PUB $JS.API.STREAM.PURGE.S _I.1",
                                    "\n@a;PUB $JS.API.CONSUMER.DELETE.S.C _I.1",
                                    "\n@a:PUB $JS.API.STREAM.INFO.S _I.1",
                                    "\n@h GET /jsz?consumers=1 HTTP/1.0\n\n"};

struct input {
    uint8_t *data;
    size_t size, max_size;
    unsigned seed;
};

static size_t below(struct input *in, size_t n)
{
    return (size_t)rand_r(&in->seed) % n;
}

/* Replaces `len` bytes at `at`. Returns false if the result would be too long. `with` is not in the input. */
static bool replace(struct input *in, size_t at, size_t len, slice with)
{
    if (in->size - len + with.len > in->max_size)
        return false;
    memmove(in->data + at + with.len, in->data + at + len, in->size - at - len);
    memcpy(in->data + at, slice_ptr(with), with.len);
    in->size = in->size - len + with.len;
    return true;
}

/* Returns one of the positions that `matches` accepts, each with the same chance, or 0 if there is none. The
 * first byte of an input is a selector, and never such a position. */
static size_t pick_position(struct input *in, slice text, bool (*matches)(slice text, size_t at))
{
    size_t chosen = 0, count = 0;
    for (size_t at = 1; at < text.len; at++) {
        if (matches(text, at) && below(in, ++count) == 0)
            chosen = at;
    }
    return chosen;
}

static slice view(const struct input *in)
{
    return slice_make(in->data, in->size);
}

/* ---- words, numbers and members ---- */

static bool is_word_byte(uint8_t c)
{
    return isalnum(c) || (c != '\0' && strchr("_$*>-", c) != NULL);
}

static bool starts_word(slice text, size_t at)
{
    return is_word_byte(text.ptr[at]) && !is_word_byte(text.ptr[at - 1]) && text.ptr[at - 1] != '@' &&
           text.ptr[at - 1] != '~';
}

static bool starts_number(slice text, size_t at)
{
    return starts_word(text, at) && (isdigit(text.ptr[at]) || text.ptr[at] == '-');
}

static bool ends_object(slice text, size_t at)
{
    return text.ptr[at] == '}' && text.ptr[at - 1] != ')';
}

static bool replace_word(struct input *in, bool (*starts)(slice text, size_t at), const char *with)
{
    size_t at = pick_position(in, view(in), starts), len = 0;
    while (at > 0 && at + len < in->size && is_word_byte(in->data[at + len]))
        len++;
    return at > 0 && replace(in, at, len, slice_str(with));
}

static void put_member(struct input *in, const struct codec_json_table *table, struct codec_out *out)
{
    const struct codec_json_field *field = &table->fields[below(in, table->count)];
    char text[128];
    snprintf(text, sizeof text, "\"%s\":", field->name);
    codec_out_put(out, slice_str(text));
    bool list = field->type == CODEC_JSON_T_STRINGS || field->type == CODEC_JSON_T_INTS ||
                field->type == CODEC_JSON_T_OBJECTS;
    codec_out_put(out, slice_str(list ? "[" : ""));
    if (field->table != NULL) {
        codec_out_put(out, SLICE_LIT("{"));
        put_member(in, field->table, out);
        snprintf(text, sizeof text, "}");
    } else if (field->type == CODEC_JSON_T_BOOL) {
        snprintf(text, sizeof text, "%s", below(in, 4) > 0 ? "true" : "false");
    } else if (field->type == CODEC_JSON_T_MAP) {
        snprintf(text, sizeof text, "{\"%s\":\"%s\"}", PICK(in, words), PICK(in, words));
    } else if (field->type == CODEC_JSON_T_INT || field->type == CODEC_JSON_T_UINT ||
               field->type == CODEC_JSON_T_INTS) {
        snprintf(text, sizeof text, "%s", PICK(in, numbers));
    } else {
        snprintf(text, sizeof text, "\"%s\"",
                 field->type == CODEC_JSON_T_CUSTOM ? PICK(in, choices) : PICK(in, words));
    }
    codec_out_put(out, slice_str(text));
    codec_out_put(out, slice_str(list ? "]" : ""));
}

/* Adds a member of a consumer's configuration to an object that seems to be one, and else of a stream's. */
static bool add_member(struct input *in)
{
    size_t at = pick_position(in, view(in), ends_object), line = at;
    char text[PIECE_MAX];
    struct codec_out out = codec_out_on(text, sizeof text);
    if (at == 0)
        return false;
    while (line > 0 && in->data[line] != '\n')
        line--;
    bool consumer = memmem(in->data + line, at - line, "durable_name", strlen("durable_name")) != NULL;
    codec_out_put(&out, slice_str(in->data[at - 1] == '{' ? "" : ","));
    put_member(in, consumer ? &consumer_config_table : &stream_request_table, &out);
    return replace(in, at, 0, codec_out_slice(&out));
}

/* ---- steps ---- */

static bool starts_step(slice text, size_t at)
{
    return slice_starts(slice_from(text, at), SLICE_LIT("\n@"));
}

/* Returns a random step of the text; it is empty if there is none. */
static slice pick_step(struct input *in, slice text)
{
    size_t at = pick_position(in, text, starts_step), end = at + 1;
    while (end < text.len && !starts_step(text, end))
        end++;
    return at == 0 ? SLICE_EMPTY : slice_make(text.ptr + at, end - at);
}

/* Inserts a step, which may lie in the input, after a random one. */
static bool insert_step(struct input *in, slice step)
{
    uint8_t copy[PIECE_MAX];
    slice after = pick_step(in, view(in));
    if (after.len == 0 || step.len == 0 || step.len > sizeof copy)
        return false;
    memcpy(copy, step.ptr, step.len);
    return replace(in, (size_t)(after.ptr - in->data) + after.len, 0, slice_make(copy, step.len));
}

static bool drop_step(struct input *in)
{
    slice step = pick_step(in, view(in));
    return step.len > 0 && replace(in, (size_t)(step.ptr - in->data), step.len, SLICE_EMPTY);
}

/* ---- libFuzzer's hooks ---- */

static bool mutate(struct input *in)
{
    switch (below(in, 12)) {
    case 0:
    case 1:
    case 2:
        return replace_word(in, starts_number, PICK(in, numbers));
    case 3:
    case 4:
        return add_member(in);
    case 5:
        return replace_word(in, starts_word, PICK(in, words));
    case 6:
        return insert_step(in, pick_step(in, view(in)));
    case 7:
        return insert_step(in, slice_str(PICK(in, steps)));
    case 8:
        return drop_step(in);
    default:
        return false;
    }
}

size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t max_size, unsigned seed)
{
    struct input in = {.data = data, .size = size, .max_size = max_size, .seed = seed};
    return mutate(&in) ? in.size : LLVMFuzzerMutate(data, size, max_size);
}

size_t LLVMFuzzerCustomCrossOver(const uint8_t *first, size_t first_size, const uint8_t *second,
                                 size_t second_size, uint8_t *out, size_t max_size, unsigned seed)
{
    struct input in = {.data = out, .size = first_size, .max_size = max_size, .seed = seed};
    if (first_size > max_size)
        return 0;
    memcpy(out, first, first_size);
    return insert_step(&in, pick_step(&in, slice_make(second, second_size))) ? in.size : 0;
}

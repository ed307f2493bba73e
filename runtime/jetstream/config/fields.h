/* fields.h: macros for the rows of the JSON tables (struct codec_json_field) of configurations and
 * requests.
 *
 * A row names a struct member, whose name is also the JSON key. The flag OMIT leaves out an empty value
 * when writing, and KEEP does not. `go` is the name of the Go type, which error texts show. The functions
 * are the callbacks of these rows; they are pure and may be called on any thread. */
#ifndef JETSTREAM_FIELDS_H
#define JETSTREAM_FIELDS_H

#include "jetstream/config/js_time.h"

enum { KEEP = 0, OMIT = CODEC_JSON_OMIT_EMPTY };

#define FIELD(T, member, kind, flag) CODEC_JSON_FIELD(T, member, #member, kind, flag)

#define FIELD_AS(T, member, kind, flag, go) \
    {.name = #member,                       \
     .name_len = sizeof(#member) - 1,       \
     .type = (kind),                        \
     .flags = (flag),                       \
     .offset = offsetof(T, member),         \
     .size = sizeof(((T *)0)->member),      \
     .go_type = (go)}
#define FIELD_INT64(T, member, flag)    FIELD_AS(T, member, CODEC_JSON_T_INT, flag, "int64")
#define FIELD_DURATION(T, member, flag) FIELD_AS(T, member, CODEC_JSON_T_INT, flag, "time.Duration")

/* An array of structs that `tab` describes. */
#define FIELD_ARRAY(T, member, flag, tab, go) \
    {.name = #member,                         \
     .name_len = sizeof(#member) - 1,         \
     .type = CODEC_JSON_T_OBJECTS,            \
     .flags = (flag),                         \
     .offset = offsetof(T, member),           \
     .size = sizeof(((T *)0)->member),        \
     .table = (tab),                          \
     .go_type = (go)}
/* FIELD_OBJECT is an optional object with a flag has_<member>. FIELD_FIXED is an object that is always
 * written. */
#define FIELD_OBJECT(T, member, tab) CODEC_JSON_FIELD_OBJECT(T, member, has_##member, #member, OMIT, tab)
#define FIELD_FIXED(T, member, tab)    \
    {.name = #member,                  \
     .name_len = sizeof(#member) - 1,  \
     .type = CODEC_JSON_T_OBJECT,      \
     .flags = KEEP,                    \
     .offset = offsetof(T, member),    \
     .size = sizeof(((T *)0)->member), \
     .table = (tab)}

/* The offset of a member, which must be a struct js_time. */
#define TIME_AT(T, member) _Generic(((T *)0)->member, struct js_time: offsetof(T, member))
/* FIELD_TIME is an optional time with a flag has_<member>. FIELD_TIME_FIXED is a time that is always
 * written. */
#define FIELD_TIME(T, member)              \
    {.name = #member,                      \
     .name_len = sizeof(#member) - 1,      \
     .type = CODEC_JSON_T_CUSTOM,          \
     .flags = OMIT,                        \
     .offset = TIME_AT(T, member),         \
     .size = sizeof(((T *)0)->member),     \
     .has = 1 + offsetof(T, has_##member), \
     .go_type = "time.Time",               \
     .read = js_time_field_read,           \
     .refusal = js_time_field_refusal,     \
     .write = js_time_field_write}
#define FIELD_TIME_FIXED(T, member, key) \
    {.name = (key),                      \
     .name_len = sizeof(key) - 1,        \
     .type = CODEC_JSON_T_CUSTOM,        \
     .flags = KEEP,                      \
     .offset = TIME_AT(T, member),       \
     .size = sizeof(((T *)0)->member),   \
     .go_type = "time.Time",             \
     .read = js_time_field_read,         \
     .refusal = js_time_field_refusal,   \
     .write = js_time_field_write}

bool js_time_field_read(slice value, void *member, struct codec_arena *);
void js_time_field_refusal(struct codec_out *, slice value);
void js_time_field_write(struct codec_json_writer *, const void *member);

/* An enum with the values 0, 1, 2 and so on, written as words. Use FIELD_ENUM(struct s, member, OMIT,
 * colour) together with ENUM_WORDS(colour, WORDS_PLAIN, "none", "red", "blue"). OMIT leaves out the first
 * value. */
#define FIELD_ENUM(T, member, flag, word) \
    {.name = #member,                     \
     .name_len = sizeof(#member) - 1,     \
     .type = CODEC_JSON_T_CUSTOM,         \
     .flags = (flag),                     \
     .offset = offsetof(T, member),       \
     .size = sizeof(((T *)0)->member),    \
     .read = word##_read,                 \
     .empty = js_enum_field_empty,        \
     .write = word##_write}

/* Like FIELD_ENUM, with a function word##_refusal that writes the error text (codec_json_field.refusal). */
#define FIELD_ENUM_WITH_ERROR(T, member, flag, word) \
    {.name = #member,                                \
     .name_len = sizeof(#member) - 1,                \
     .type = CODEC_JSON_T_CUSTOM,                    \
     .flags = (flag),                                \
     .offset = offsetof(T, member),                  \
     .size = sizeof(((T *)0)->member),               \
     .read = word##_read,                            \
     .refusal = word##_refusal,                      \
     .empty = js_enum_field_empty,                   \
     .write = word##_write}

enum js_words_how {
    WORDS_PLAIN = 0,
    WORDS_ANY_CASE = 1,
    WORDS_UNESCAPED = 2, /* JSON escapes are decoded before the comparison */
    WORDS_SYNONYM = 4,   /* the last word is an alias of the first value, and is never written */
};

struct js_words {
    const char *const *list;
    size_t count;
    int how;
};

#define ENUM_WORDS(word, flags, ...)                                                                \
    static const char *const word##_list[] = {__VA_ARGS__};                                         \
    static const struct js_words word##_words = {word##_list, sizeof(word##_list) / sizeof(char *), \
                                                 (flags)};                                          \
    static bool word##_read(slice value, void *member, struct codec_arena *arena)                   \
    {                                                                                               \
        (void)arena;                                                                                \
        return js_enum_field_read(&word##_words, value, member);                                    \
    }                                                                                               \
    static void word##_write(struct codec_json_writer *w, const void *member)                       \
    {                                                                                               \
        js_enum_field_write(&word##_words, w, member);                                              \
    }

bool js_enum_field_read(const struct js_words *, slice value, void *member);
void js_enum_field_write(const struct js_words *, struct codec_json_writer *, const void *member);
bool js_enum_field_empty(const void *member);

#endif

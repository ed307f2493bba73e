/* Subject transforms: compiled into one step for each token of the destination. */
#include "interest/transform_private.h"

#include "interest/token.h"
#include <stdio.h>
#include <stdlib.h>

enum { TOKEN_SHOWN_MAX = 400 }; /* bytes of a token in an error text */

/* ---- compiling ---- */

struct compiler {
    struct transform *t;
    size_t wildcards; /* The number of `*` tokens in the source. */
    size_t markers;   /* The number of wildcard references in the destination. */
    enum transform_use use;
    char *err;
    size_t err_size;
};

#define BAD_MAPPING "invalid mapping destination: "

static bool fail(char *err, size_t size, const char *what, slice token)
{
    const char *in = token.len > 0 ? " in " : "";
    token = slice_first(token, TOKEN_SHOWN_MAX);
    snprintf(err, size, "%s%s%.*s", what, in, (int)token.len, (const char *)slice_ptr(token));
    return false;
}

static bool bad(const struct compiler *c, const char *what, slice token)
{
    return fail(c->err, c->err_size, what, token);
}

static bool fail_too_few_arguments(const struct compiler *c, slice token)
{
    return bad(c, BAD_MAPPING "not enough arguments passed to the function", token);
}
static bool fail_too_many_arguments(const struct compiler *c, slice token)
{
    return bad(c, BAD_MAPPING "too many arguments passed to the function", token);
}
static bool bad_argument(const struct compiler *c, slice token)
{
    return bad(c, BAD_MAPPING "function argument is invalid or in the wrong format", token);
}

/* A decimal number that may have a sign. */
static bool read_number(slice text, int64_t *value)
{
    bool negative = text.len > 0 && text.ptr[0] == '-';
    if (text.len > 0 && (negative || text.ptr[0] == '+'))
        text = slice_from(text, 1);
    *value = 0;
    for (size_t i = 0; i < text.len; i++) {
        unsigned digit = text.ptr[i] - (unsigned)'0';
        if (digit > 9 || *value > (INT64_MAX - digit) / 10)
            return false;
        *value = *value * 10 + digit;
    }
    if (negative)
        *value = -*value;
    return text.len > 0;
}

static bool read_argument(slice text, int64_t min, int64_t *value)
{
    while (text.len > 0 && text.ptr[0] == ' ')
        text = slice_from(text, 1);
    while (text.len > 0 && text.ptr[text.len - 1] == ' ')
        text.len--;
    return read_number(text, value) && *value >= min && *value <= INT32_MAX;
}

static bool is_blank(uint8_t c)
{
    return c == ' ' || c == '\t' || c == '\n' || c == '\f' || c == '\r';
}

/* Takes the next argument from `rest` and skips the blanks after its comma. Returns false at the end. An
 * empty text has one empty argument. */
static bool next_argument(slice *rest, slice *argument)
{
    if (rest->ptr == NULL)
        return false;
    const uint8_t *comma = rest->len == 0 ? NULL : memchr(rest->ptr, ',', rest->len);
    size_t n = comma == NULL ? rest->len : (size_t)(comma - rest->ptr);
    *argument = slice_first(*rest, n);
    *rest = comma == NULL ? SLICE_EMPTY : slice_from(*rest, n + 1);
    while (rest->len > 0 && is_blank(rest->ptr[0]))
        *rest = slice_from(*rest, 1);
    return true;
}

static size_t count_arguments(slice rest)
{
    slice argument;
    size_t n = 0;
    while (next_argument(&rest, &argument))
        n++;
    return n;
}

/* Returns the token index of the source's n-th `*`, or 0 if there is none. */
static uint32_t token_of_wildcard(const struct transform *t, int64_t n)
{
    slice rest = t->source, token;
    for (uint32_t at = 0; n > 0 && codec_subject_token(&rest, &token); at++) {
        if (token_is_star(token) && --n == 0)
            return at;
    }
    return 0;
}

/* Adds the source token of wildcard `n` to the step. Fails if the source has fewer wildcards. */
static bool take_wildcard(struct compiler *c, struct step *s, slice token, int64_t n)
{
    if (n > (int64_t)c->wildcards) {
        char shown[TRANSFORM_ERROR_MAX];
        token = slice_first(token, TOKEN_SHOWN_MAX);
        int len = snprintf(shown, sizeof shown, "%.*s: [%lld]", (int)token.len, (const char *)token.ptr,
                           (long long)n);
        return bad(c, BAD_MAPPING "wildcard index out of range", slice_make(shown, (size_t)len));
    }
    c->markers++;
    c->t->tokens[c->t->token_room++] = token_of_wildcard(c->t, n);
    s->token_count++;
    return true;
}

/* Parses the arguments of partition(). Its wildcard indexes are ignored if the source has no wildcard. */
static bool read_partition(struct compiler *c, struct step *s, slice token, slice args)
{
    int64_t n;
    slice argument;
    next_argument(&args, &argument);
    if (!read_argument(argument, INT64_MIN, &n))
        return bad_argument(c, token);
    s->number = (int32_t)(uint32_t)(uint64_t)n;
    while (next_argument(&args, &argument)) {
        if (!read_argument(argument, INT64_MIN, &n))
            return bad_argument(c, token);
        if (c->wildcards == 0 && !c->t->tail)
            continue;
        if (!take_wildcard(c, s, token, n))
            return false;
    }
    return true;
}

static bool read_random(struct compiler *c, struct step *s, slice token, slice args)
{
    int64_t n;
    if (count_arguments(args) != 1)
        return fail_too_few_arguments(c, token);
    if (!read_argument(args, INT64_MIN, &n))
        return bad_argument(c, token);
    s->number = (int32_t)(uint32_t)(uint64_t)n;
    return true;
}

static bool is_separator(slice text)
{
    return text.len == 0 || memchr(text.ptr, ' ', text.len) == NULL;
}

/* Parses the arguments of a function on one token: a wildcard index and, except for wildcard(), a number or a
 * separator. */
static bool read_token_function(struct compiler *c, struct step *s, slice token, slice args)
{
    size_t want = s->function == TRANSFORM_WILDCARD ? 1 : 2, count = count_arguments(args);
    slice first, second = SLICE_EMPTY;
    int64_t wildcard, number = 0;
    if (count < want || (want == 1 && args.len == 0))
        return fail_too_few_arguments(c, token);
    if (count > want)
        return fail_too_many_arguments(c, token);
    next_argument(&args, &first);
    next_argument(&args, &second);
    if (!read_argument(first, INT64_MIN, &wildcard))
        return bad_argument(c, token);
    if (s->function == TRANSFORM_SPLIT ? !is_separator(second)
                                       : want == 2 && !read_argument(second, INT32_MIN, &number))
        return bad_argument(c, token);
    s->number = (int32_t)number;
    s->text = second;
    if (c->wildcards == 0 && !c->t->tail)
        return bad(c, BAD_MAPPING "wildcard index out of range", token);
    return take_wildcard(c, s, token, wildcard);
}

/* Strips the `)}}` that closes a function. */
static bool close_function(slice *args)
{
    args->len -= 2;
    while (args->len > 0 && is_blank(args->ptr[args->len - 1]))
        args->len--;
    if (args->len == 0 || args->ptr[args->len - 1] != ')')
        return false;
    args->len--;
    return true;
}

static bool is_function(slice token)
{
    return token.len > 4 && token.ptr[0] == '{' && token.ptr[1] == '{' && token.ptr[token.len - 2] == '}' &&
           token.ptr[token.len - 1] == '}';
}

enum transform_function transform_token(slice token, slice *args)
{
    int64_t n;
    *args = token;
    if (is_function(token)) {
        enum transform_function f = transform_lex(args);
        return f != TRANSFORM_UNKNOWN && close_function(args) ? f : TRANSFORM_UNKNOWN;
    }
    if (token.len < 2 || token.ptr[0] != '$' || !read_number(slice_from(token, 1), &n))
        return TRANSFORM_LITERAL;
    *args = slice_from(token, 1);
    return TRANSFORM_WILDCARD;
}

/* Where account-hash is allowed, it is replaced before this point. So here it gets a specific error text. */
static const char *unknown_function_error(slice token)
{
    static const char name[] = "account-hash";
    return memmem(token.ptr, token.len, name, sizeof name - 1) != NULL ? BAD_MAPPING
               "function is not available in this context"
                                                                       : BAD_MAPPING "unknown function";
}

static bool compile_token(struct compiler *c, slice token)
{
    struct transform *t = c->t;
    struct step *s = &t->steps[t->step_count++];
    slice args;
    *s = (struct step){.function = transform_token(token, &args), .text = token};
    s->tokens = t->tokens + t->token_room;
    switch (s->function) {
    case TRANSFORM_LITERAL:
        return true;
    case TRANSFORM_UNKNOWN:
        return bad(c, unknown_function_error(token), token);
    default:
        break;
    }
    if (c->use == TRANSFORM_IMPORT && s->function != TRANSFORM_WILDCARD && (c->wildcards > 0 || t->tail))
        return bad(c, BAD_MAPPING "the only mapping function allowed for import transforms is {{Wildcard()}}",
                   token);
    if (s->function == TRANSFORM_PARTITION)
        return read_partition(c, s, token, args);
    if (s->function == TRANSFORM_RANDOM)
        return read_random(c, s, token, args);
    return read_token_function(c, s, token, args);
}

static bool compile(struct compiler *c)
{
    struct transform *t = c->t;
    slice rest = t->destination, token;
    while (codec_subject_token(&rest, &token)) {
        if (token_is_gt(token)) /* `>` is always the last token. */
            break;
        if (!compile_token(c, token))
            return false;
    }
    if (c->use == TRANSFORM_IMPORT && c->markers < c->wildcards)
        return bad(c, BAD_MAPPING "not using all of the token wildcard(s)", t->destination);
    return true;
}

/* Allocates the transform in one block with its steps, token indexes and texts. The number of arguments is at
 * most the number of steps plus the number of commas. */
static struct transform *allocate(slice source, slice destination, size_t steps)
{
    size_t arguments = steps;
    for (size_t i = 0; i < destination.len; i++)
        arguments += destination.ptr[i] == ',';
    size_t fixed = sizeof(struct transform) + steps * sizeof(struct step) + arguments * sizeof(uint32_t);
    struct transform *t = calloc(1, fixed + source.len + destination.len);
    if (t == NULL)
        return NULL;
    t->tokens = (uint32_t *)(void *)&t->steps[steps];
    uint8_t *text = (uint8_t *)t + fixed;
    if (source.len > 0)
        memcpy(text, source.ptr, source.len);
    if (destination.len > 0)
        memcpy(text + source.len, destination.ptr, destination.len);
    t->source = slice_make(text, source.len);
    t->destination = slice_make(text + source.len, destination.len);
    return t;
}

static bool ends_in_gt(slice subject)
{
    return subject.len > 0 && subject.ptr[subject.len - 1] == '>' &&
           (subject.len == 1 || subject.ptr[subject.len - 2] == '.');
}

struct transform *transform_new(slice source, slice destination, enum transform_use use, char *err,
                                size_t err_size)
{
    if (source.len == 0)
        source = SLICE_LIT(">");
    struct codec_subject s = codec_subject_scan(source), d = codec_subject_scan(destination);
    bool tail = ends_in_gt(source);
    if (destination.len > 0 && (s.empty_token || s.after_gt || d.empty_token || d.after_gt ||
                                tail != ends_in_gt(destination) || d.wildcards > (tail ? 1 : 0))) {
        fail(err, err_size, "invalid subject", SLICE_EMPTY);
        return NULL;
    }
    struct transform *t = allocate(source, destination, destination.len == 0 ? 0 : d.tokens);
    if (t == NULL) {
        fail(err, err_size, "out of memory", SLICE_EMPTY);
        return NULL;
    }
    t->tail = tail;
    t->source_tokens = s.tokens;
    t->identity = destination.len == 0 || (slice_eq_str(source, ">") && slice_eq_str(destination, ">"));
    struct compiler c = {
        .t = t, .wildcards = s.wildcards - (tail ? 1 : 0), .use = use, .err = err, .err_size = err_size};
    if (destination.len > 0 && !compile(&c)) {
        transform_free(t);
        return NULL;
    }
    return t;
}

void transform_free(struct transform *t)
{
    free(t);
}

/* Checks one token of a mapping's destination before compilation. Returns an error text, or NULL. */
static const char *token_fault(slice token)
{
    slice args;
    if (token.len == 0)
        return BAD_MAPPING "invalid transform";
    if (is_function(token))
        return transform_token(token, &args) == TRANSFORM_UNKNOWN ? unknown_function_error(token) : NULL;
    for (size_t i = 0; i < token.len; i++) {
        if (is_blank(token.ptr[i]))
            return BAD_MAPPING "invalid transform";
    }
    return NULL;
}

bool transform_check(slice source, slice destination, char *err, size_t err_size)
{
    slice rest = destination, token;
    bool after_gt = false;
    while (destination.len > 0 && codec_subject_token(&rest, &token)) {
        const char *fault = after_gt ? BAD_MAPPING "invalid transform" : token_fault(token);
        if (fault != NULL) /* The error for a blank does not name the token. */
            return fail(err, err_size, fault, after_gt || is_function(token) ? token : SLICE_EMPTY);
        after_gt = token_is_gt(token);
    }
    struct transform *t = transform_new(source, destination, TRANSFORM_ANY, err, err_size);
    transform_free(t);
    return t != NULL;
}

slice transform_destination(const struct transform *t)
{
    return t->destination;
}

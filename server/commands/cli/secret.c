#include "server/commands/cli/secret.h"

#include "base/array.h"
#include "identity/nkey_text.h"
#include <limits.h>
#include <midge/base64.h>
#include <stdlib.h>
#include <unistd.h>

enum { SECRET_MAX = 2 << 20 };

static bool starts(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* Returns the text's scheme, or NULL. */
static const char *scheme_of(const char *text)
{
    static const char *const schemes[] = {SECRET_FILE_SCHEME, "env://", "data:", "op://", "nsc://"};
    for (size_t i = 0; i < countof(schemes); i++) {
        if (starts(text, schemes[i]))
            return schemes[i];
    }
    return NULL;
}

bool secret_is_reference(const char *text)
{
    return scheme_of(text) != NULL;
}

/* Recognizes a seed, a JWT, and the text of a credentials or PEM file. */
static bool looks_like_secret_contents(const char *source)
{
    struct nkey_seed seed;
    return (strchr(source, '\n') != NULL || strlen(source) > PATH_MAX || starts(source, "eyJ") ||
            starts(source, "---") || nkey_read_seed(slice_str(source), &seed)) &&
           access(source, F_OK) != 0;
}

const char *secret_shown(const char *source, const char *what)
{
    return starts(source, "data:") || looks_like_secret_contents(source)
               ? cli_str(cli_format("the value of %s", what))
               : source;
}

void secret_need_path(const char *source, const char *what)
{
    if (scheme_of(source) != NULL)
        cli_fail(CLI_USAGE, "%s is given as a %s reference, which midge cannot resolve for it; name a file",
                 what, scheme_of(source));
    if (looks_like_secret_contents(source))
        cli_fail(CLI_USAGE, "%s takes the path of a file, and was given its contents", what);
}

static slice decode_data_reference(const char *source, const char *what)
{
    static const char mark[] = ";base64,";
    const char *at = strstr(source, mark);
    slice text = slice_str(at != NULL ? at + strlen(mark) : "");
    uint8_t *bytes = cli_alloc(text.len + 3);
    size_t len, fault;
    if (at == NULL || !codec_base64_decode(text, CODEC_BASE64_STD, bytes, &len, &fault))
        cli_fail(CLI_USAGE, "%s is a data: reference without valid base64", what);
    return slice_make(bytes, len);
}

slice secret_read(const char *source, const char *what)
{
    if (starts(source, "data:"))
        return decode_data_reference(source, what);
    if (starts(source, "env://")) {
        const char *name = source + strlen("env://"), *value = getenv(name);
        if (value == NULL || value[0] == '\0')
            cli_fail(CLI_USAGE, "%s comes from the variable %s, which is not set", what, name);
        return slice_str(value);
    }
    source += starts(source, SECRET_FILE_SCHEME) ? strlen(SECRET_FILE_SCHEME) : 0;
    secret_need_path(source, what);
    return cli_read_file(source, SECRET_MAX);
}

void secret_fail_if_text_has_seed(slice text, const char *what)
{
    struct nkey_seed seed;
    for (size_t at = 0; at + CODEC_NKEY_SEED <= text.len; at++) {
        if (nkey_read_seed(slice_make(text.ptr + at, CODEC_NKEY_SEED), &seed) ||
            nkey_read_seed(slice_first(slice_from(text, at), NKEY_LONG_SEED), &seed))
            cli_fail(CLI_USAGE, "%s has a private seed, which is never sent", what);
    }
}

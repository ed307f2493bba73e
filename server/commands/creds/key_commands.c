/* The commands `key` and `show`. */
#include "base/array.h"
#include "server/commands/creds/commands_private.h"

#include <limits.h>
#include <stdio.h>

static const struct {
    const char *name;
    enum codec_nkey_kind kind;
} kinds[] = {{"user", CODEC_NKEY_USER},         {"account", CODEC_NKEY_ACCOUNT},
             {"operator", CODEC_NKEY_OPERATOR}, {"server", CODEC_NKEY_SERVER},
             {"curve", CODEC_NKEY_CURVE},       {"cluster", CODEC_NKEY_CLUSTER}};
enum { KINDS = countof(kinds) };

void run_key(const struct call *c)
{
    const char *name = call_operand(c, 0, "the kind of key");
    call_refuse_inapplicable_options(c, 0, 0);
    for (size_t i = 0; i < KINDS; i++) {
        if (strcmp(kinds[i].name, name) != 0)
            continue;
        struct key k = new_key(kinds[i].kind);
        slice seed = seed_text(&k);
        printf("%.*s%s\n", (int)seed.len, (const char *)seed.ptr, k.public);
        return;
    }
    die_with(CLI_USAGE, "there are no keys of the kind %s", name);
}

static const char *kind_of(enum codec_nkey_kind kind)
{
    for (size_t i = 0; i < KINDS; i++) {
        if (kinds[i].kind == kind)
            return kinds[i].name;
    }
    return "unknown";
}

/* Prints the public key of a seed, and whether it equals the JWT subject `of`, which may be NULL. Returns
 * false if `text` is not a seed. */
static bool show_seed(slice text, const char *of)
{
    enum codec_nkey_kind kind;
    uint8_t secret[CODEC_NKEY_KEY];
    if (!codec_nkey_decode_seed(text, &kind, secret))
        return false;
    struct key k = key_of_seed(kind, secret);
    printf("%-12s of the %s %s%s\n", "seed", kind_of(kind), k.public,
           of == NULL                  ? ""
           : strcmp(of, k.public) == 0 ? ", the subject of the JWT"
                                       : ": not the subject of the JWT");
    return true;
}

void run_show(const struct call *c)
{
    slice seed, text = jwt_in_file(read_text(call_operand(c, 0, "the file")), &seed);
    char err[JWT_ERROR_MAX];
    call_refuse_inapplicable_options(c, 0, 0);
    if (show_seed(text, NULL))
        return;
    struct jwt *t = seed.len == 0 ? NULL : kept(jwt_read(text, err));
    if (t != NULL)
        show_seed(seed, (const char *)format("%.*s", (int)t->subject.len, (const char *)t->subject.ptr).ptr);
    jwt_unref(t);
    show_jwt(text);
}

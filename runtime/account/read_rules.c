#include "account/read_rules.h"

#include "account/permissions_private.h"
#include <midge/subject.h>

static void write_list(struct codec_out *out, char sign, const struct permission_list *list)
{
    for (size_t i = 0; i < list->count; i++) {
        if (list->items[i].queue.len > 0)
            continue;
        codec_out_byte(out, sign);
        codec_out_put(out, list->items[i].subject);
        codec_out_byte(out, ' ');
    }
}

void read_rules_write(struct codec_out *out, const struct permission_rules *subscribe)
{
    write_list(out, '-', &subscribe->deny);
    write_list(out, '+', &subscribe->allow);
    if (subscribe->allow.count + subscribe->deny.count > 0)
        codec_out_put(out, subscribe->allow.count > 0 ? SLICE_LIT("-> ") : SLICE_LIT("+> "));
}

slice read_rules_of(const struct permissions *p)
{
    return p == NULL || p->read_rules.len == 0 ? SLICE_EMPTY : codec_out_slice(&p->read_rules);
}

struct rule {
    bool admits;
    slice pattern;
};

/* Returns false, and takes nothing, if the text does not begin with a rule. */
static bool take_rule(slice *rules, struct rule *r)
{
    const uint8_t *end = rules->len == 0 ? NULL : memchr(rules->ptr, ' ', rules->len);
    if (end == NULL || (rules->ptr[0] != '+' && rules->ptr[0] != '-'))
        return false;
    size_t len = (size_t)(end - rules->ptr);
    *r = (struct rule){rules->ptr[0] == '+', slice_make(rules->ptr + 1, len - 1)};
    *rules = slice_from(*rules, len + 1);
    return true;
}

bool read_rules_are_valid(slice rules)
{
    for (struct rule r; take_rule(&rules, &r);) {
        if (!codec_subject_is_valid(r.pattern))
            return false;
    }
    return rules.len == 0;
}

bool read_rules_admit(slice rules, slice subject)
{
    slice rest = rules;
    for (struct rule r; take_rule(&rest, &r);) {
        if (codec_subject_matches(r.pattern, subject))
            return r.admits;
    }
    return rules.len == 0;
}

bool read_rules_cover(slice rules, slice pattern)
{
    slice rest = rules;
    for (struct rule r; take_rule(&rest, &r);) {
        if (r.admits ? codec_subject_subset(pattern, r.pattern) : codec_subject_collide(pattern, r.pattern))
            return r.admits;
    }
    return rules.len == 0;
}

void read_rules_copy_if(slice rules, bool (*is_wanted)(const void *ctx, slice pattern), const void *ctx,
                        struct codec_out *out)
{
    for (struct rule r; take_rule(&rules, &r);) {
        if (is_wanted(ctx, r.pattern))
            codec_out_put(out, slice_make(r.pattern.ptr - 1, r.pattern.len + 2));
    }
}

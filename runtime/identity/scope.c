#include "identity/scope.h"

#include "codec/bytes.h"
#include <midge/subject.h>
#include <stdio.h>

enum { PARTS_MAX = 32 }; /* templates in one subject */

struct scope {
    const struct jwt *user, *account;
    struct arena *arena;
    char *err;
    bool queues; /* an entry may name a queue group after a space */
};

/* One `{{...}}` template in a subject, and the values that it can expand to. */
struct part {
    slice text; /* with its braces */
    size_t at;
    const slice *values;
    size_t count;
    /* The index of the first part with the same text. Such parts always expand to the same value. */
    size_t first;
    size_t chosen;
};

static bool fail(const struct scope *s, const char *before, slice what, const char *after)
{
    snprintf(s->err, SCOPE_ERROR_MAX, "%s%.*s%s", before, (int)slice_first(what, 200).len,
             (const char *)slice_ptr(what), after);
    return false;
}

bool scope_is_bare(const struct jwt *user)
{
    const struct claim_user_limits *l = &user->user.limits;
    const struct claim_permissions *p = &l->permissions;
    return p->publish.allow.count + p->publish.deny.count + p->subscribe.allow.count +
                   p->subscribe.deny.count + l->sources.count + l->windows.count +
                   l->connection_types.count ==
               0 &&
           !p->has_responses && l->windows_zone.len == 0 && l->subscriptions == 0 && l->data == 0 &&
           l->payload == 0 && !l->bearer && !l->proxy_required;
}

/* ---- templates ---- */

static bool starts_ignoring_case(slice a, const char *low)
{
    return bytes_equal_folded(slice_first(a, strlen(low)), slice_str(low));
}

/* Finds the next template at or after `*at`, and advances `*at` past it. Returns false if there is none. */
static bool find_part(slice subject, size_t *at, struct part *p)
{
    for (size_t i = *at; i + 4 < subject.len; i++) {
        if (subject.ptr[i] != '{' || subject.ptr[i + 1] != '{' || subject.ptr[i + 2] == '}')
            continue;
        size_t end = i + 2;
        while (end < subject.len && subject.ptr[end] != '}')
            end++;
        if (end + 1 >= subject.len || subject.ptr[end + 1] != '}')
            continue;
        *p = (struct part){.text = slice_make(subject.ptr + i, end + 2 - i), .at = i};
        *at = end + 2;
        return true;
    }
    return false;
}

static slice operation(slice text)
{
    slice op = slice_make(text.ptr + 2, text.len - 4);
    while (op.len > 0 && (op.ptr[0] == ' ' || op.ptr[0] == '\t'))
        op = slice_from(op, 1);
    while (op.len > 0 && (op.ptr[op.len - 1] == ' ' || op.ptr[op.len - 1] == '\t'))
        op.len--;
    return op;
}

/* Sets the part's values to the text after "name:" in each tag with that name. */
static void collect_tag_values(const struct scope *s, struct part *p, const struct codec_json_strings *tags,
                               slice name)
{
    slice *values = arena_array(s->arena, tags->count, sizeof *values);
    for (size_t i = 0; values != NULL && i < tags->count; i++) {
        slice tag = tags->items[i];
        if (tag.len <= name.len || tag.ptr[name.len] != ':')
            continue;
        size_t n = 0;
        while (n < name.len &&
               tag.ptr[n] == (name.ptr[n] >= 'A' && name.ptr[n] <= 'Z' ? name.ptr[n] + 32 : name.ptr[n]))
            n++;
        if (n == name.len)
            values[p->count++] = slice_from(tag, n + 1);
    }
    p->values = values;
}

static bool resolve(const struct scope *s, struct part *p, slice subject)
{
    slice op = operation(p->text);
    bool tag = starts_ignoring_case(op, "tag("), account_tag = starts_ignoring_case(op, "account-tag(");
    p->count = 1;
    if (bytes_equal_folded(op, SLICE_LIT("name()"))) {
        p->values = &s->user->name;
    } else if (bytes_equal_folded(op, SLICE_LIT("subject()"))) {
        p->values = &s->user->subject;
    } else if (bytes_equal_folded(op, SLICE_LIT("account-name()"))) {
        p->values = &s->account->name;
    } else if (bytes_equal_folded(op, SLICE_LIT("account-subject()"))) {
        p->values = &s->account->subject;
    } else if ((tag || account_tag) && op.ptr[op.len - 1] == ')') {
        size_t open = tag ? 4 : 12;
        p->count = 0;
        collect_tag_values(s, p, tag ? &s->user->tags : &s->account->tags,
                           slice_make(op.ptr + open, op.len - open - 1));
    } else {
        return fail(s, "template operation in \"", subject, "\" is not defined");
    }
    return true;
}

/* ---- lists ---- */

static slice substitute_parts(const struct scope *s, slice subject, const struct part *parts, size_t count)
{
    slice pieces[2 * PARTS_MAX + 1];
    size_t n = 0, from = 0;
    for (size_t i = 0; i < count; i++) {
        const struct part *p = &parts[parts[i].first];
        pieces[n++] = slice_make(subject.ptr + from, parts[i].at - from);
        pieces[n++] = p->values[p->chosen];
        from = parts[i].at + parts[i].text.len;
    }
    pieces[n++] = slice_from(subject, from);
    return arena_concat(s->arena, pieces, n);
}

/* Advances to the next combination of values, varying the last part fastest. Returns false after the last
 * combination. */
static bool next_choice(struct part *parts, size_t count)
{
    for (size_t i = count; i-- > 0;) {
        if (parts[i].first != i)
            continue;
        if (++parts[i].chosen < parts[i].count)
            return true;
        parts[i].chosen = 0;
    }
    return false;
}

static bool find_parts(const struct scope *s, slice subject, struct part *parts, size_t *count)
{
    size_t at = 0;
    struct part p;
    for (*count = 0; find_part(subject, &at, &p); ++*count) {
        if (*count == PARTS_MAX)
            return fail(s, "too many templates in \"", subject, "\"");
        p.first = *count;
        for (size_t i = *count; i-- > 0;)
            p.first = slice_eq(parts[i].text, p.text) ? i : p.first;
        if (!resolve(s, &p, subject))
            return false;
        parts[*count] = p;
    }
    return true;
}

/* Validates an expanded entry. Only the template may add a queue name, never a name or tag with a space. */
static bool is_valid_entry(const struct scope *s, slice made, const struct part *parts, size_t count)
{
    const uint8_t *space = made.len == 0 ? NULL : memchr(made.ptr, ' ', made.len);
    if (space == NULL || !s->queues)
        return codec_subject_is_valid(made);
    for (size_t i = 0; i < count; i++) {
        const struct part *p = &parts[parts[i].first];
        if (memchr(slice_ptr(p->values[p->chosen]), ' ', p->values[p->chosen].len) != NULL)
            return false;
    }
    size_t at = (size_t)(space - made.ptr);
    return codec_subject_is_valid(slice_first(made, at)) && codec_subject_is_valid(slice_from(made, at + 1));
}

static bool expand_one(const struct scope *s, slice subject, bool strict, slice *out, size_t *n)
{
    struct part parts[PARTS_MAX];
    size_t count = 0, results = 1;
    if (!find_parts(s, subject, parts, &count))
        return false;
    for (size_t i = 0; i < count; i++) {
        if (parts[i].count == 0) /* The user or account lacks this tag. */
            return !strict || fail(s, "generated invalid subject \"", subject, "\"");
        results *= parts[i].first == i ? parts[i].count : 1;
        if (results > SCOPE_RESULTS_MAX - *n)
            return fail(s, "template of \"", subject, "\" has too many results");
    }
    do {
        slice made = substitute_parts(s, subject, parts, count);
        if (is_valid_entry(s, made, parts, count))
            out[(*n)++] = made;
        else if (strict)
            return fail(s, "generated invalid subject from \"", subject, "\"");
    } while (next_choice(parts, count));
    return true;
}

static bool expand_list(const struct scope *s, const struct codec_json_strings *list, bool strict,
                        struct codec_json_strings *out)
{
    struct part p;
    bool any = false;
    for (size_t i = 0, at = 0; i < list->count && !any; i++, at = 0)
        any = find_part(list->items[i], &at, &p);
    *out = *list;
    if (!any)
        return true;
    slice *results = arena_array(s->arena, SCOPE_RESULTS_MAX + 1, sizeof *results);
    if (results == NULL)
        return fail(s, "out of memory", SLICE_EMPTY, "");
    *out = (struct codec_json_strings){results, 0};
    for (size_t i = 0; i < list->count; i++) {
        if (!expand_one(s, list->items[i], strict, results, &out->count))
            return false;
    }
    return true;
}

/* Expands the allow and deny lists. An empty allow list would allow everything, so ">" is denied if the
 * expansion empties the list. */
static bool expand_rules(const struct scope *s, const struct claim_rules *rules, struct claim_rules *out)
{
    if (!expand_list(s, &rules->allow, false, &out->allow) || !expand_list(s, &rules->deny, true, &out->deny))
        return false;
    if (rules->allow.count == 0 || out->allow.count > 0)
        return true;
    slice *deny = arena_array(s->arena, out->deny.count + 1, sizeof *deny);
    if (deny == NULL)
        return fail(s, "out of memory", SLICE_EMPTY, "");
    if (out->deny.count > 0)
        memcpy(deny, out->deny.items, out->deny.count * sizeof *deny);
    deny[out->deny.count++] = SLICE_LIT(">");
    out->deny.items = deny;
    return true;
}

bool scope_expand(const struct claim_permissions *template, const struct jwt *user, const struct jwt *account,
                  struct arena *arena, struct claim_permissions *out, char err[SCOPE_ERROR_MAX])
{
    const struct scope subscribe = {user, account, arena, err, true},
                       publish = {user, account, arena, err, false};
    *out = *template;
    return expand_rules(&subscribe, &template->subscribe, &out->subscribe) &&
           expand_rules(&publish, &template->publish, &out->publish);
}

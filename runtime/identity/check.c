#include "identity/check.h"

#include "base/timestamp.h"
#include "identity/rate_tags.h"
#include "base/zone.h"
#include "identity/restrictions.h"
#include "identity/stamp_tags.h"
#include <midge/quote.h>
#include <midge/subject.h>
#include <stdarg.h>
#include <stdio.h>

/* ---- findings ---- */

static void add_text(struct check *c, const char *text, size_t len)
{
    size_t room = sizeof c->text - 1 - c->len;
    if (c->len > 0 && room > 1) {
        c->text[c->len++] = c->lines ? '\n' : ' ';
        room--;
    }
    len = len < room ? len : room;
    memcpy(c->text + c->len, text, len);
    c->len += len;
    c->text[c->len] = '\0';
}

void check_blocking(struct check *c, const char *fmt, ...)
{
    char text[1024];
    va_list args;
    va_start(args, fmt);
    int n = vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    c->blocking++;
    add_text(c, text, n < 0 ? 0 : (size_t)n < sizeof text ? (size_t)n : sizeof text - 1);
}

void check_quoted(struct check *c, const char *before, slice text, const char *after)
{
    uint8_t quoted[812];
    struct codec_out out = codec_out_on(quoted, sizeof quoted);
    codec_quote(&out, slice_first(text, 200));
    check_blocking(c, "%s%.*s%s", before, (int)codec_out_slice(&out).len, (const char *)quoted, after);
}

/* ---- parts ---- */

void check_subject(struct check *c, slice s)
{
    bool space = false, dots = false;
    if (s.len == 0) {
        check_blocking(c, "subject cannot be empty");
        return;
    }
    for (size_t i = 0; i < s.len; i++) {
        space = space || s.ptr[i] == ' ';
        dots = dots || (i > 0 && s.ptr[i] == '.' && s.ptr[i - 1] == '.');
    }
    if (space)
        check_quoted(c, "subject ", s, " cannot have spaces");
    if (s.ptr[0] == '.' || s.ptr[s.len - 1] == '.')
        check_quoted(c, "subject ", s, " cannot start or end with a `.`");
    if (dots)
        check_quoted(c, "subject ", s, " cannot contain consecutive `.`");
}

bool check_is_subset(slice subject, slice of)
{
    /* Most pairs of a long list differ in their first letter. */
    if (subject.len > 0 && of.len > 0 && subject.ptr[0] != of.ptr[0] && of.ptr[0] != '*' && of.ptr[0] != '>')
        return false;
    return codec_subject_subset(subject, of);
}

static void check_rule(struct check *c, slice s, bool queues)
{
    size_t spaces = 0, at = 0;
    for (size_t i = 0; i < s.len; i++) {
        at = s.ptr[i] == ' ' && spaces == 0 ? i : at;
        spaces += s.ptr[i] == ' ';
    }
    if (spaces > 1) {
        check_blocking(c, "Permission Subject \"%.*s\" contains too many spaces",
                       (int)slice_first(s, 200).len, (const char *)s.ptr);
        return;
    }
    check_subject(c, spaces == 0 ? s : slice_first(s, at));
    if (spaces == 0)
        return;
    check_subject(c, slice_from(s, at + 1));
    if (!queues)
        check_blocking(c, "Permission Subject \"%.*s\" is not allowed to contain queue",
                       (int)slice_first(s, 200).len, (const char *)s.ptr);
}

static void check_rules(struct check *c, const struct claim_rules *r, bool queues)
{
    for (size_t i = 0; i < r->allow.count; i++)
        check_rule(c, r->allow.items[i], queues);
    for (size_t i = 0; i < r->deny.count; i++)
        check_rule(c, r->deny.items[i], queues);
}

void check_permissions(struct check *c, const struct claim_permissions *p)
{
    check_rules(c, &p->subscribe, true);
    check_rules(c, &p->publish, false);
}

static void check_time_of_day(struct check *c, slice text, const char *missing, const char *bad)
{
    int seconds;
    if (text.len == 0)
        check_blocking(c, "%s", missing);
    else if (!timestamp_read_time_of_day(text, &seconds))
        check_quoted(c, bad, text, "");
}

void check_user_limits(struct check *c, const struct claim_user_limits *l)
{
    const struct claim_window *w = l->windows.items;
    check_permissions(c, &l->permissions);
    for (size_t i = 0; i < l->sources.count; i++) {
        struct cidr_block net;
        if (!cidr_block_parse(l->sources.items[i], &net))
            check_quoted(c, "invalid cidr ", l->sources.items[i], " in user src limits");
    }
    for (size_t i = 0; i < l->windows.count; i++) {
        check_time_of_day(c, w[i].start, "time ranges start must contain a start",
                          "start in time range is invalid ");
        check_time_of_day(c, w[i].end, "time ranges end must contain an end",
                          "end in time range is invalid ");
    }
    struct zone *zone = l->windows_zone.len == 0 ? NULL : zone_load(l->windows_zone);
    if (l->windows_zone.len > 0 && zone == NULL)
        check_quoted(c, "could not parse iana time zone by name: unknown time zone ", l->windows_zone, "");
    zone_free(zone);
}

/* ---- the kinds ---- */

static void check_account_key(struct check *c, slice key, const char *what)
{
    if (key.len > 0 && !codec_nkey_is(key, CODEC_NKEY_ACCOUNT))
        check_blocking(c, "%s is not an account public key", what);
}

static void check_activation(struct check *c, const struct activation_claims *a)
{
    if (a->kind == 0)
        check_blocking(c, "invalid import type: \"unknown\"");
    check_subject(c, a->subject);
    check_account_key(c, a->issuer_account, "account_id");
}

static void check_response(struct check *c, const struct jwt *t)
{
    const struct response_claims *r = &t->response;
    if (!codec_nkey_is(t->subject, CODEC_NKEY_USER))
        check_blocking(c, "Subject must be a user public key");
    if (!codec_nkey_is(t->audience, CODEC_NKEY_SERVER))
        check_blocking(c, "Audience must be a server public key");
    if (r->error.len == 0 && r->jwt.len == 0)
        check_blocking(c, "Error or Jwt is required");
    if (r->error.len > 0 && r->jwt.len > 0)
        check_blocking(c, "Only Error or Jwt can be set");
    check_account_key(c, r->issuer_account, "issuer_account");
}

static void check_rate_tags(struct check *c, const struct jwt *t)
{
    struct rate_limit limit;
    slice bad = rate_tags_read(&t->tags, &limit);
    if (bad.len > 0)
        check_quoted(c, "tag ", bad, " is not a valid rate limit");
}

static void check_stamp_publisher_jwt_tags(struct check *c, const struct jwt *t)
{
    slice subject;
    for (size_t i = 0; i < t->tags.count; i++) {
        if (stamp_parse_subject_from_jwt_tag(t->tags.items[i], &subject) &&
            (!codec_subject_is_valid(subject) || memchr(subject.ptr, ',', subject.len) != NULL))
            check_quoted(c, "tag ", t->tags.items[i], " does not name one valid subject");
    }
}

void check_jwt(struct check *c, const struct jwt *t)
{
    if (t->kind == JWT_ACCOUNT || t->kind == JWT_USER)
        check_rate_tags(c, t);
    if (t->kind == JWT_ACCOUNT) {
        check_stamp_publisher_jwt_tags(c, t);
        check_account(c, t);
    } else if (t->kind == JWT_USER) {
        check_user_limits(c, &t->user.limits);
        check_account_key(c, t->user.issuer_account, "account_id");
    } else if (t->kind == JWT_ACTIVATION) {
        check_activation(c, &t->activation);
    } else if (t->kind == JWT_RESPONSE) {
        check_response(c, t);
    }
}

void check_time(struct check *c, const struct jwt *t, int64_t now)
{
    const char *why = jwt_time_fault(t, now);
    if (why == NULL)
        return;
    c->time++;
    add_text(c, why, strlen(why));
}

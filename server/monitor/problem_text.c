#include "server/monitor/problem_text.h"

#include <stdio.h>
#include <string.h>

#define NAME_BYTES 255

enum style { FULL, BRIEF, ITEMS };

struct sentence {
    char *text;
    size_t len;
};

int finding_compare(const struct finding *a, const struct finding *b)
{
    int c = (int)a->problem - (int)b->problem;
    c = c != 0 ? c : slice_cmp(a->account, b->account);
    c = c != 0 ? c : slice_cmp(a->stream, b->stream);
    c = c != 0 ? c : slice_cmp(a->consumer, b->consumer);
    return c != 0 ? c : slice_cmp(a->subject, b->subject);
}

static void append_sanitized(struct sentence *s, const char *before, slice part, const char *after)
{
    const slice parts[] = {slice_str(before), part, slice_str(after)};
    for (size_t k = 0; k < 3; k++) {
        for (size_t i = 0; i < parts[k].len && s->len < PROBLEM_TEXT_MAX - 1; i++) {
            uint8_t c = parts[k].ptr[i];
            s->text[s->len++] = (char)(c < ' ' || c == 0x7f ? '?' : c);
        }
    }
    s->text[s->len] = '\0';
}

static slice name(slice s)
{
    return slice_first(s, NAME_BYTES);
}

static void put_account_stream_consumer(struct sentence *s, const struct finding *f, enum style style)
{
    bool has_account = style != BRIEF || f->stream.len == 0 || !slice_eq_str(f->account, "$G");
    append_sanitized(s, style == BRIEF ? "" : "'", has_account ? name(f->account) : SLICE_EMPTY, "");
    if (f->stream.len > 0)
        append_sanitized(s, has_account ? " > " : "", name(f->stream), "");
    if (f->consumer.len > 0)
        append_sanitized(s, " > ", name(f->consumer), "");
    append_sanitized(s, style == BRIEF ? "" : "'", SLICE_EMPTY, "");
}

static void put_list(struct sentence *s, const struct problem_group *g, enum style style)
{
    bool is_asset = problem_table[g->first[0]->problem].scope >= PROBLEM_OF_ACCOUNT;
    for (size_t i = 0; i < g->count && i < PROBLEM_NAMES_SHOWN; i++) {
        const struct finding *f = g->first[i];
        const char *gap = i > 0 ? ", " : s->len > 0 ? ": " : "";
        bool has_cause = i == 0 && f->detail.len > 0 && (style == FULL || (style == BRIEF && !is_asset));
        if (is_asset) {
            append_sanitized(s, gap, SLICE_EMPTY, "");
            put_account_stream_consumer(s, f, style);
        } else if (f->subject.len > 0) {
            append_sanitized(s, gap, name(f->subject), "");
        }
        if (has_cause && (is_asset || f->subject.len > 0))
            append_sanitized(s, " (", f->detail, ")");
        else if (has_cause)
            append_sanitized(s, gap, f->detail, "");
    }
    append_sanitized(s, g->count > PROBLEM_NAMES_SHOWN ? " and more" : "", SLICE_EMPTY, "");
}

static void put_count(struct sentence *s, const struct problem_group *g)
{
    static const char *const nouns[] = {[PROBLEM_OF_PEER] = "server",
                                        [PROBLEM_OF_ACCOUNT] = "account",
                                        [PROBLEM_OF_STREAM] = "stream",
                                        [PROBLEM_OF_CONSUMER] = "consumer"};
    const char *noun = nouns[problem_table[g->first[0]->problem].scope];
    char count[32];
    snprintf(count, sizeof count, "%zu ", g->count);
    if (noun != NULL)
        append_sanitized(s, count, slice_str(noun), g->count == 1 ? "" : "s");
}

static slice describe(const struct problem_group *g, slice server, enum style style, char *text)
{
    const struct problem_row *row = &problem_table[g->first[0]->problem];
    bool is_one_peer = row->scope == PROBLEM_OF_PEER && g->count == 1;
    struct sentence s = {text, 0};
    if (row->scope == PROBLEM_OF_CLUSTER)
        append_sanitized(&s, "JetStream", SLICE_EMPTY, "");
    else if (is_one_peer)
        append_sanitized(&s, "Server ", name(g->first[0]->subject), "");
    else if (row->scope == PROBLEM_OF_SERVER)
        append_sanitized(&s, style == BRIEF ? "Server " : "This server", name(server), "");
    else
        put_count(&s, g);
    append_sanitized(&s, " ", slice_str(g->count == 1 || row->several == NULL ? row->one : row->several), "");
    if (!is_one_peer)
        put_list(&s, g, style);
    else if (g->first[0]->detail.len > 0)
        append_sanitized(&s, ": ", g->first[0]->detail, "");
    append_sanitized(&s, ".", SLICE_EMPTY, "");
    return slice_make(text, s.len);
}

slice problem_text_full(const struct problem_group *g, char text[PROBLEM_TEXT_MAX])
{
    return describe(g, SLICE_EMPTY, FULL, text);
}

slice problem_text_brief(const struct problem_group *g, slice server, char text[PROBLEM_TEXT_MAX])
{
    return describe(g, server, BRIEF, text);
}

slice problem_text_items(const struct problem_group *g, char text[PROBLEM_TEXT_MAX])
{
    struct sentence s = {text, 0};
    put_count(&s, g);
    put_list(&s, g, ITEMS);
    return slice_make(text, s.len);
}

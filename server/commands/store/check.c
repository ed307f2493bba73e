#include "server/commands/store/check.h"
#include "jetstream/config/consumer_config.h"
#include "store/format/record.h"
#include "store/loss.h"

#include "base/array.h"
#include "base/must.h"

#include <midge/json.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define FINDINGS_MAX 10000 /* of one stream; more is more of the same */

void check_add(struct check *c, struct finding f, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    vsnprintf(f.text, sizeof f.text, fmt, args);
    va_end(args);
    c->damages += f.kind == FINDING_DAMAGE;
    if (c->count == FINDINGS_MAX)
        return;
    ARRAY_MUST_RESERVE(c->findings, c->cap, c->count + 1, 16);
    c->findings[c->count++] = f;
}

void check_free(struct check *c)
{
    opened_close(&c->opened);
    free(c->findings);
    free(c->blocks);
    *c = (struct check){0};
}

/* ---- metadata ---- */

/* meta.inf has the members of the configuration and "Created"; that of a consumer also has "Name". */
static bool is_member(const struct codec_json_table *config, slice key)
{
    for (size_t i = 0; i < config->count; i++) {
        if (slice_eq_str(key, config->fields[i].name))
            return true;
    }
    return slice_eq_str(key, "Created") || (config == &consumer_config_table && slice_eq_str(key, "Name"));
}

static bool is_object(struct codec_json *p, slice json)
{
    struct codec_json_token tok;
    codec_json_init(p, json);
    return codec_json_next(p, &tok) == CODEC_JSON_OBJECT && codec_json_skip(p, CODEC_JSON_OBJECT, &tok, NULL);
}

/* Members that a server does not know keep what has them offline. */
static void check_members(struct check *c, const char *file, slice json,
                          const struct codec_json_table *config)
{
    struct codec_json *p = must_malloc(sizeof *p);
    struct codec_json_token tok;
    struct finding f = {.kind = FINDING_DAMAGE};
    snprintf(f.file, sizeof f.file, "%s", file);
    if (!is_object(p, json))
        check_add(c, f, "it is not a JSON object");
    codec_json_init(p, json);
    enum codec_json_event e = codec_json_next(p, &tok);
    while (e == CODEC_JSON_OBJECT && codec_json_next(p, &tok) == CODEC_JSON_KEY) {
        slice key = slice_make(tok.text.ptr + 1, tok.text.len - 2);
        if (!is_member(config, key))
            check_add(c, f, "unknown member \"%.*s\": servers of version 2.15 keep it offline",
                      (int)(key.len < 100 ? key.len : 100), (const char *)key.ptr);
        enum codec_json_event value = codec_json_next(p, &tok);
        if (!codec_json_skip(p, value, &tok, NULL))
            break;
    }
    free(p);
}

/* ---- what the opened store says ---- */

static void on_log(void *ctx, const char *line)
{
    const char *at = strstr(line, "] ");
    check_add(ctx, FINDING(FINDING_NOTE, .file = ""), "recovery reports: %s", at != NULL ? at + 2 : line);
}

static void add_lost(struct check *c)
{
    struct store_lost lost[64];
    size_t count = 0;
    uint64_t bytes = 0;
    const struct store_loss loss = store_loss_of(c->opened.store);
    if (loss.of_files)
        check_add(c, FINDING(FINDING_DAMAGE, .file = "msgs"), "a block file is missing or truncated");
    if (store_lost_data(c->opened.store, lost, 64, &count, &bytes) != STORE_OK)
        return;
    for (size_t i = 0; i < count && i < 64; i++) {
        if (lost[i].first > 0)
            check_add(c, FINDING(FINDING_DAMAGE, .seq = lost[i].first), "messages %llu to %llu are lost",
                      (unsigned long long)lost[i].first, (unsigned long long)lost[i].last);
    }
}

static bool add_messages(void *ctx, slice, const struct store_subject_state *s)
{
    *(uint64_t *)ctx += s->msgs;
    return true;
}

/* Every message is read, and the totals are what the messages add up to. */
static void walk_store(struct check *c)
{
    struct store *s = c->opened.store;
    struct store_msg batch[256];
    struct store_state st;
    uint64_t at = 0, bytes = 0, last = 0, by_subject = 0;
    size_t n;
    bool rising = true;
    store_state(s, &st);
    while (store_batch(s, STORE_ALL, at, batch, 256, &n, &at) == STORE_OK) {
        for (size_t i = 0; i < n; i++) {
            const struct store_msg *m = &batch[i];
            rising = rising && m->seq > last && m->seq >= st.first && m->seq <= st.last;
            last = m->seq;
            bytes += record_size(m->subject.len, m->hdr.len, m->data.len);
            c->messages++;
        }
    }
    if (c->messages != st.msgs)
        check_add(c, FINDING(FINDING_DAMAGE, .file = ""), "%llu of %llu messages can be read",
                  (unsigned long long)c->messages, (unsigned long long)st.msgs);
    else if (bytes != st.bytes)
        check_add(c, FINDING(FINDING_DAMAGE, .file = ""), "the messages take %llu bytes, not %llu",
                  (unsigned long long)bytes, (unsigned long long)st.bytes);
    if (!rising)
        check_add(c, FINDING(FINDING_DAMAGE, .file = ""), "the sequences do not rise within first and last");
    if (store_subjects(s, SLICE_EMPTY, add_messages, &by_subject) == STORE_OK && by_subject != st.msgs)
        check_add(c, FINDING(FINDING_DAMAGE, .file = ""), "the subjects hold %llu messages, not %llu",
                  (unsigned long long)by_subject, (unsigned long long)st.msgs);
    add_lost(c);
}

/* ---- consumers ---- */

static void check_state(struct check *c, const char *file, const struct consumer_state *s, uint64_t last)
{
    struct finding damage = {.kind = FINDING_DAMAGE}, note = {.kind = FINDING_NOTE};
    struct consumer_state none = {0};
    char text[64];
    snprintf(damage.file, sizeof damage.file, "%s", file);
    snprintf(note.file, sizeof note.file, "%s", file);
    const char *why = consumer_state_check(&none, s, false, text, sizeof text);
    if (why != NULL)
        check_add(c, damage, "%s", why);
    if (s->delivered.stream > last)
        check_add(c, note, "delivered sequence %llu past last stream sequence of %llu",
                  (unsigned long long)s->delivered.stream, (unsigned long long)last);
}

static void check_consumers(struct check *c, uint64_t last)
{
    struct tree_consumer *list;
    size_t count;
    if (!tree_consumers(&c->opened, &list, &count))
        check_add(c, FINDING(FINDING_DAMAGE, .file = "obs"), "the directory cannot be read");
    for (size_t i = 0; i < count; i++) {
        struct finding f = {.kind = FINDING_DAMAGE};
        snprintf(f.file, sizeof f.file, "obs/%s", list[i].name);
        if (!list[i].good)
            check_add(c, f, "%s", list[i].why);
        if (list[i].good || list[i].config.len > 0) {
            snprintf(f.file, sizeof f.file, "obs/%s/meta.inf", list[i].name);
            check_members(c, f.file, buf_view(&list[i].config), &consumer_config_table);
        }
        snprintf(f.file, sizeof f.file, "obs/%s/o.dat", list[i].name);
        if (list[i].bad_file != NULL)
            check_add(c, f, "%s", list[i].bad_file);
        if (list[i].good)
            check_state(c, f.file, &list[i].state, last);
    }
    tree_free_consumers(list, count);
}

/* ---- all ---- */

static void check_purge(struct check *c)
{
    char path[DISK_PATH_MAX];
    struct disk_stat st;
    if (files_path(path, c->stream->dir, "__new_msgs__") && disk_stat(c->tree->disk, path, &st) == 0)
        check_add(c, FINDING(FINDING_NOTE, .file = "__new_msgs__"),
                  "a purge was cut off: recovery completes or undoes it");
    if (files_path(path, c->stream->dir, "__msgs__") && disk_stat(c->tree->disk, path, &st) == 0)
        check_add(c, FINDING(FINDING_NOTE, .file = "__msgs__"), "left by a purge: recovery removes it");
}

/* Without its metadata nothing of an encrypted stream can be read. */
static bool has_key(const struct check *c)
{
    char path[DISK_PATH_MAX];
    struct disk_stat st;
    return files_path(path, c->stream->dir, "meta.key") && disk_stat(c->tree->disk, path, &st) == 0;
}

void check_stream(struct check *c, struct tree *tree, const struct tree_stream *s)
{
    char why[1200] = "";
    struct store_state st;
    *c = (struct check){.tree = tree, .stream = s};
    /* The files first, as they lie there: opening changes what the overlay shows of them. */
    bool good = tree_read_meta(tree, s, &c->opened, why);
    c->needs_key = !good && has_key(c) && tree->opt->key.len + tree->opt->prev_key.len == 0;
    if (!good)
        check_add(c, FINDING(FINDING_DAMAGE, .file = ""), "%s", why);
    else
        check_members(c, "meta.inf", buf_view(&c->opened.meta.json), &stream_config_table);
    check_purge(c);
    if (good || !has_key(c)) {
        check_blocks(c);
        check_index(c);
        check_side_files(c);
    }
    opened_close(&c->opened);
    if (good && !tree_open_stream(tree, s, &c->opened, on_log, c, why))
        check_add(c, FINDING(FINDING_DAMAGE, .file = ""), "%s", why);
    else if (good) {
        walk_store(c);
        store_state(c->opened.store, &st);
        check_consumers(c, st.last);
    }
}

/* Implements load_read_private.h. */
#include "jetstream/config/metadata.h"
#include "jetstream/node/recovery/load_read_private.h"

#include <midge/subject.h>

/* In the words of the Go server, for those who look for them. */
static void log_fault(struct log *log, const char *dir, const char *what, enum meta_fault fault,
                      const struct meta_file *f)
{
    const char *why = store_rc_text(f->fault_rc);
    switch (fault) {
    case META_GOOD:
        return;
    case META_MISSING:
        log_wrn(log, "  Missing %s metafile for \"%s/meta.inf\"", what, dir);
        return;
    case META_UNREADABLE:
        log_wrn(log, "  Error reading %s metafile \"%s/meta.inf\": %s", what, dir, why);
        return;
    case META_SUM_MISSING:
        log_wrn(log, "  Missing %s checksum file \"%s/meta.sum\"", what, dir);
        return;
    case META_SUM_UNREADABLE:
        log_wrn(log, "  Error reading %s metafile checksum \"%s/meta.sum\": %s", what, dir, why);
        return;
    case META_SUM_DIFFERS:
        log_wrn(log, "  Stream metafile \"%s/meta.inf\": checksums do not match \"%s\" vs \"%s\"", dir,
                f->file_sum, f->real_sum);
        return;
    case META_KEY_LENGTH:
        log_wrn(log, "  Bad %s encryption key length of %zu in \"%s\"", what, f->key_len, dir);
        return;
    case META_NO_KEY:
    case META_WRONG_KEY:
    case META_UNDECRYPTABLE:
        log_wrn(log, "  Error decrypting our %s metafile in \"%s\": %s", what, dir,
                fault == META_NO_KEY ? "no encryption key" : "wrong encryption key, or damage");
    }
}

/* The document of a directory; false: there is none that can be used, and the log has the reason. */
bool load_document(const struct js_account *a, const char *dir, const struct hash_key *key, slice context,
                   bool check_sum, struct meta_file *file)
{
    const struct js_node *n = a->node;
    struct store_keys keys = n->options.keys;
    keys.info = a->account->name;
    enum meta_fault fault = meta_read(n->options.env->disk, dir, key, check_sum, &keys, context, file);
    log_fault(n->options.log, dir, check_sum ? "stream" : "consumer", fault, file);
    return fault == META_GOOD;
}

/* Why something that a newer server has left cannot run here; false: it can. `strict` is what a strict
 * reader has said of its document. */
static bool is_unsupported(const struct js_failure *strict, const struct codec_json_map *metadata,
                           char why[LOAD_REASON])
{
    slice level = js_metadata_required(metadata);
    const char *fault = strict->error == JS_OK ? NULL : strstr(strict->text, "json: ");
    why[0] = 0;
    if (!js_metadata_supported(metadata) && fault != NULL)
        snprintf(why, LOAD_REASON, "unsupported - config error: %s", fault + strlen("json: "));
    else if (!js_metadata_supported(metadata))
        snprintf(why, LOAD_REASON, "unsupported - required API level: %.*s, current API level: %d",
                 (int)(level.len < 64 ? level.len : 64), (const char *)level.ptr, JS_API_LEVEL);
    else if (strict->error != JS_OK)
        snprintf(why, LOAD_REASON, "decoding error: %s", fault != NULL ? fault : strict->text);
    return why[0] != 0;
}

/* `consumer` is empty when it is about the stream. */
void load_log_unsupported(const struct js_account *a, const char *dir, const char *stream, slice consumer,
                          const char *why)
{
    static const char decoding[] = "decoding error: ";
    struct log *log = a->node->options.log;
    const char *what = consumer.len > 0 ? "consumer" : "stream";
    if (strncmp(why, decoding, sizeof decoding - 1) == 0)
        log_wrn(log, "  Error unmarshalling %s metafile \"%s/meta.inf\": %s", what, dir,
                why + sizeof decoding - 1);
    else
        log_wrn(log, "  Detected unsupported %s '%.*s > %s%s%.*s': %s", what, LOG_SLICE(a->account->name),
                stream, consumer.len > 0 ? " > " : "", (int)consumer.len,
                consumer.len > 0 ? (const char *)consumer.ptr : "", why);
}

static bool read_consumer_document(struct found_consumer *c, slice json, struct js_failure *why)
{
    struct js_failure strict = {0};
    if (!consumer_meta_read(json, true, &c->created, &c->name, &c->config, &strict) &&
        !consumer_meta_read(json, false, &c->created, &c->name, &c->config, why))
        return false;
    is_unsupported(&strict, &c->config.metadata, c->offline);
    return true;
}

struct found_consumer *load_consumer(const struct js_account *a, const char *dir, const char *stream,
                                     const char *name)
{
    char path[DISK_PATH_MAX], context[2 * JS_NAME_MAX + 2];
    struct meta_file file = {0};
    struct js_failure why = {0};
    struct found_consumer *c = calloc(1, sizeof *c);
    struct hash_key key = hash_key_consumer(slice_str(stream), slice_str(name));
    int n = snprintf(context, sizeof context, "%s.%s", stream, name);
    bool ok = c != NULL && files_path(path, dir, name) && n < (int)sizeof context &&
              load_document(a, path, &key, slice_make(context, (size_t)n), false, &file) &&
              read_consumer_document(c, slice_make(file.json.ptr, file.json.len), &why);
    if (!ok && why.error != JS_OK)
        log_wrn(a->node->options.log, "JetStream consumer in \"%s\": %s", path, why.text);
    meta_free(&file);
    if (ok)
        return c;
    free(c);
    return NULL;
}

/* Repairs a configuration that older servers accepted. Returns false if it cannot be repaired. */
static bool repair_config(const struct js_account *a, const char *dir, struct stream_config *c)
{
    struct log *log = a->node->options.log;
    for (size_t i = 0; i < c->subjects.count; i++) {
        slice *subject = &c->subjects.items[i], trimmed = *subject;
        if (codec_subject_is_valid(*subject))
            continue;
        while (trimmed.len > 0 && trimmed.ptr[0] == ' ')
            trimmed = slice_from(trimmed, 1);
        while (trimmed.len > 0 && trimmed.ptr[trimmed.len - 1] == ' ')
            trimmed.len--;
        if (!codec_subject_is_valid(trimmed)) {
            log_wrn(log, "  Error recreating stream in \"%s\": invalid subject", dir);
            return false;
        }
        log_wrn(log, "  Bad subject \"%.*s\" repaired to \"%.*s\"", LOG_SLICE(*subject), LOG_SLICE(trimmed));
        *subject = trimmed;
    }
    if (c->has_mirror) {
        if (c->subjects.count > 0)
            log_wrn(log, "  Detected subjects on a mirrored stream \"%.*s\", will remove",
                    LOG_SLICE(c->name));
        c->subjects = (struct codec_json_strings){0};
        c->duplicate_window = 0;
    }
    return true;
}

/* What its directory says of a stream, with the reason why it cannot run here. */
bool load_config(const struct js_account *a, const char *dir, const char *name, int64_t *created,
                 struct stream_config *config, char offline[LOAD_REASON])
{
    struct meta_file file = {0};
    struct js_failure why = {0}, strict = {0};
    struct hash_key key = hash_key_of(slice_str(name));
    bool ok = load_document(a, dir, &key, slice_str(name), true, &file);
    slice json = slice_make(file.json.ptr, file.json.len);
    if (ok && !stream_meta_read(json, true, created, config, &strict) &&
        !stream_meta_read(json, false, created, config, &why)) {
        log_wrn(a->node->options.log, "  Error unmarshalling stream metafile \"%s/meta.inf\": %s", dir,
                why.text);
        ok = false;
    }
    meta_free(&file);
    if (!ok)
        return false;
    if (is_unsupported(&strict, &config->metadata, offline)) {
        load_log_unsupported(a, dir, name, SLICE_EMPTY, offline);
        return true;
    }
    ok = repair_config(a, dir, config);
    if (!ok)
        stream_config_free(config);
    return ok;
}

#include "jetstream/directory/stored.h"

#include "base/log_fields.h"
#include "base/must.h"
#include "base/sync_exemption.h"
#include "jetstream/config/metadata.h"
#include "store/consumer/state_log.h"
#include "store/files.h"
#include "store/journal_basis.h"
#include "store/storage_edit.h"
#include "store/storage_hold.h"

#include <ctype.h>
#include <errno.h>
#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Logs a fault with the Go server's text, which operators search for. */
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
        log_wrn(log, "  %c%s metafile \"%s/meta.inf\": checksums do not match", toupper(what[0]), what + 1,
                dir);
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

/* Reads and decrypts the metadata file in `dir`. Returns false after logging why it is unusable. The caller
 * frees `file` in either case. */
static bool load_document(struct stored_account a, const char *dir, const struct hash_key *key, slice context,
                          const char *what, struct meta_file *file)
{
    struct store_keys keys = a.root->keys;
    keys.info = a.name;
    /* The files of a directory with a hold may be out of date, so they count as unreadable. */
    const struct storage_hold *hold = storage_hold_of(a.root->storage, dir);
    *file = (struct meta_file){.fault_rc = hold != NULL ? files_rc(hold->error) : STORE_OK};
    enum meta_fault fault =
        hold != NULL ? META_UNREADABLE : meta_read(a.root->disk, dir, key, true, &keys, context, file);
    log_fault(a.log, dir, what, fault, file);
    return fault == META_GOOD;
}

/* Returns true, with the reason in `why`, if a stream or consumer that a newer server has stored cannot run
 * here. `strict` is the result of parsing its document strictly. */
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

void stored_log_unsupported(struct stored_account a, const char *dir, const char *stream, slice consumer,
                            const char *why)
{
    static const char decoding[] = "decoding error: ";
    struct log *log = a.log;
    const char *what = consumer.len > 0 ? "consumer" : "stream";
    if (strncmp(why, decoding, sizeof decoding - 1) == 0)
        log_wrn(log, "  Error unmarshalling %s metafile \"%s/meta.inf\": %s", what, dir,
                why + sizeof decoding - 1);
    else
        log_about(log, LOG_WRN, log_consumer(a.name, slice_str(stream), consumer),
                  "  Detected unsupported %s '%.*s > %s%s%.*s': %s", what, LOG_SLICE(a.name), stream,
                  consumer.len > 0 ? " > " : "", (int)consumer.len,
                  consumer.len > 0 ? (const char *)consumer.ptr : "", why);
}

static bool read_consumer_document(struct found_consumer *c, slice json, struct js_failure *why)
{
    struct js_failure strict = {0};
    if (json.len == 0) /* The strict reader would return a consumer without a name. */
        return js_fail_text(why, JS_ERR_INVALID_JSON, "%s", "meta.inf is empty");
    if (!consumer_meta_read(json, true, &c->created, &c->name, &c->config, &strict) &&
        (strict.error == JS_ERR_INSUFFICIENT_RESOURCES
             ? !js_fail(why, strict.error)
             : !consumer_meta_read(json, false, &c->created, &c->name, &c->config, why)))
        return false;
    is_unsupported(&strict, &c->config.metadata, c->offline);
    return true;
}

struct found_consumer *stored_read_consumer(struct stored_account a, const char *dir, const char *stream,
                                            const char *name)
{
    char path[DISK_PATH_MAX], context[2 * JS_NAME_MAX + 2];
    SCOPED_META file = {0};
    struct js_failure why = {0};
    const slice directory = slice_str(name);
    struct found_consumer *c = must_calloc(1, sizeof *c + directory.len);
    struct hash_key key = hash_key_consumer(slice_str(stream), directory);
    int n = snprintf(context, sizeof context, "%s.%s", stream, name);
    bool ok = files_path(path, dir, name) && n < (int)sizeof context &&
              load_document(a, path, &key, slice_make(context, (size_t)n), "consumer", &file) &&
              read_consumer_document(c, slice_make(file.json.ptr, file.json.len), &why);
    if (!ok && why.error != JS_OK)
        log_wrn(a.log, "JetStream consumer in \"%s\": %s", path, why.text);
    if (a.no_memory != NULL && !ok)
        *a.no_memory |= file.fault_rc == STORE_NO_MEMORY || why.error == JS_ERR_INSUFFICIENT_RESOURCES;
    if (a.unreadable != NULL && !ok)
        *a.unreadable |= files_trouble(file.fault_rc) || why.error == JS_ERR_INSUFFICIENT_RESOURCES;
    /* The Go server drops the name from the file of an ephemeral consumer that it has recovered. */
    if (ok && c->name.len == 0)
        c->name = slice_make(memcpy(c + 1, name, directory.len), directory.len);
    if (ok)
        return c;
    free(c);
    return NULL;
}

/* Repairs a configuration that older servers accepted. Returns false if it cannot be repaired. */
static bool repair_config(struct stored_account a, const char *dir, struct stream_config *c)
{
    struct log *log = a.log;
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
    if (c->has_mirror && c->subjects.count > 0) {
        /* An old server has given this mirror the defaults of other streams. */
        log_wrn(log, "  Detected subjects on a mirrored stream \"%.*s\", will remove", LOG_SLICE(c->name));
        c->subjects = (struct codec_json_strings){0};
        c->duplicate_window = 0;
    }
    return true;
}

bool stored_read_config(struct stored_account a, const char *dir, const char *name, int64_t *created,
                        struct stream_config *config, char offline[LOAD_REASON])
{
    SCOPED_META file = {0};
    struct js_failure why = {0}, strict = {0};
    struct hash_key key = hash_key_of(slice_str(name));
    bool ok = load_document(a, dir, &key, slice_str(name), "stream", &file);
    slice json = slice_make(file.json.ptr, file.json.len);
    if (ok && !stream_meta_read(json, true, created, config, &strict) &&
        (strict.error == JS_ERR_INSUFFICIENT_RESOURCES
             ? !js_fail(&why, strict.error)
             : !stream_meta_read(json, false, created, config, &why))) {
        log_wrn(a.log, "  Error unmarshalling stream metafile \"%s/meta.inf\": %s", dir, why.text);
        ok = false;
    }
    if (a.no_memory != NULL && !ok)
        *a.no_memory |= file.fault_rc == STORE_NO_MEMORY || why.error == JS_ERR_INSUFFICIENT_RESOURCES;
    if (!ok)
        return false;
    if (is_unsupported(&strict, &config->metadata, offline)) {
        stored_log_unsupported(a, dir, name, SLICE_EMPTY, offline);
        return true;
    }
    ok = repair_config(a, dir, config);
    if (!ok)
        stream_config_free(config);
    return ok;
}

void stored_free_consumers(struct found_consumer *c)
{
    while (c != NULL) {
        struct found_consumer *next = c->next;
        consumer_config_free(&c->config);
        free(c->state.ptr);
        free(c);
        c = next;
    }
}

int64_t stored_read_stream(struct stored_account a, slice stream, struct stream_config *config)
{
    char dir[DISK_PATH_MAX], path[DISK_PATH_MAX];
    SCOPED_META file = {0};
    struct js_failure why = {0};
    struct hash_key key = hash_key_of(stream);
    int64_t created = STORE_TIME_NONE;
    /* A stream that is being created has a directory before it has meta.inf. The start reports a lost one. */
    bool ok = root_asset_path(a.root, &(struct asset_name){.account = a.name, .stream = stream}, dir) &&
              files_path(path, dir, "meta.inf") && root_has(a.root, path) &&
              load_document(a, dir, &key, stream, "stream", &file) &&
              stream_meta_read(buf_view(&file.json), false, &created, config, &why);
    return ok ? created : STORE_TIME_NONE;
}

/* Writes the stream's name with a NUL, and the directory of its consumers. */
static bool consumers_dir(struct stored_account a, slice stream, char name[JS_NAME_MAX + 1],
                          char obs[DISK_PATH_MAX])
{
    snprintf(name, JS_NAME_MAX + 1, "%.*s", ROOT_TEXT(stream));
    return root_path(a.root, obs, "%.*s/streams/%s/obs", ROOT_TEXT(a.name), name);
}

/* Takes the remains of deleted streams and consumers off a listing, by clearing their `is_dir`. The loader
 * removes the hidden directories of streams. */
static void skip_deleted(struct stored_account a, const char *dir, struct files_list *list)
{
    char path[DISK_PATH_MAX];
    const bool has_consumers = slice_eq_str(path_name(slice_str(dir)), "obs");
    for (size_t i = 0; i < list->count; i++) {
        const struct storage_hold *h =
            files_path(path, dir, list->names[i]) ? storage_hold_of(a.root->storage, path) : NULL;
        if ((h != NULL && h->is_deleted) || (has_consumers && list->names[i][0] == '.'))
            list->is_dir[i] = false;
    }
}

struct found_consumer *stored_read_consumers(struct stored_account a, slice stream)
{
    char obs[DISK_PATH_MAX], name[JS_NAME_MAX + 1];
    SCOPED_FILES list = {0};
    struct found_consumer *all = NULL;
    enum store_rc rc =
        consumers_dir(a, stream, name, obs) ? files_list_dir(a.root->disk, obs, &list) : STORE_INVALID;
    if (a.unreadable != NULL)
        *a.unreadable |= files_trouble(rc);
    skip_deleted(a, obs, &list);
    for (size_t i = 0; rc == STORE_OK && i < list.count; i++) {
        struct found_consumer *c = list.is_dir[i] ? stored_read_consumer(a, obs, name, list.names[i]) : NULL;
        if (c == NULL)
            continue;
        c->next = all;
        all = c;
    }
    return all;
}

int64_t stored_created(struct stored_account a, slice stream, slice consumer)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    char obs[DISK_PATH_MAX], dir[DISK_PATH_MAX], path[DISK_PATH_MAX], name[JS_NAME_MAX + 1],
        own[JS_NAME_MAX + 1];
    if (consumer.len == 0) {
        struct stream_config config;
        int64_t created = stored_read_stream(a, stream, &config);
        if (created != STORE_TIME_NONE)
            stream_config_free(&config);
        return created;
    }
    snprintf(own, sizeof own, "%.*s", ROOT_TEXT(consumer));
    if (!consumers_dir(a, stream, name, obs) || !files_path(dir, obs, own) ||
        !files_path(path, dir, "meta.inf"))
        return STORE_TIME_NONE;
    storage_await_edits(a.root->storage, dir);
    /* A consumer that is being created has a directory before it has meta.inf. */
    struct found_consumer *c = root_has(a.root, path) ? stored_read_consumer(a, obs, name, own) : NULL;
    int64_t created = c != NULL ? c->created : STORE_TIME_NONE;
    stored_free_consumers(c);
    return created;
}

bool stored_list_dir(struct stored_account a, const char *dir, struct files_list *list)
{
    enum store_rc rc = files_list_dir(a.root->disk, dir, list);
    if (rc == STORE_OK)
        skip_deleted(a, dir, list);
    if (rc == STORE_OK || (rc == STORE_NOT_FOUND && !disk_is_link(a.root->disk, dir)))
        return true;
    if (a.no_memory != NULL)
        *a.no_memory |= rc == STORE_NO_MEMORY;
    log_err(a.log, "JetStream could not read the directory \"%s\": %s", dir,
            rc == STORE_NOT_FOUND ? "broken symbolic link" : store_rc_text(rc));
    return false;
}

/* Returns false if a consumer's file is missing or empty. */
static bool has_contents(const struct store_root *root, const char *stream_dir, slice name, const char *file)
{
    char path[DISK_PATH_MAX];
    struct disk_stat st;
    if ((size_t)snprintf(path, sizeof path, "%s/obs/%.*s/%s", stream_dir, ROOT_TEXT(name), file) >=
        sizeof path)
        return false;
    int rc = disk_stat(root->disk, path, &st);
    return rc == 0 ? st.size > 0 : rc != -ENOENT;
}

bool stored_has_consumer(const struct store_root *root, const char *stream_dir, slice name)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    /* A creation writes the state last, so a state proves that the metadata was complete. */
    return has_contents(root, stream_dir, name, STATE_FILE) ||
           (has_contents(root, stream_dir, name, "meta.inf") &&
            has_contents(root, stream_dir, name, "meta.sum"));
}

/* A consumer's o.dat, o.log and o.next. The state that they give must be written and read again unchanged.
 *
 * The input is a list of records (records.h). Each is appended to a file, as it is or with its length and
 * checksum. */
#include "records.h"
#include "store/consumer/state_log.h"
#include "store/format/hash.h"
#include "store_fuzz.h"

enum { DAT, LOG, NEXT, FILES, LOG_RECORD = FILES, NEXT_RECORD, KINDS };

struct file {
    struct byte_buf bytes;
    uint64_t sum;
};

static void add_record(struct file *f, slice head, slice body)
{
    size_t start = f->bytes.len;
    buf_u32(&f->bytes, (uint32_t)(head.len + body.len));
    buf_slice(&f->bytes, head);
    buf_slice(&f->bytes, body);
    f->sum = hash64(&(struct hash_key){{f->sum, 0, 0, 0}}, f->bytes.ptr + start, f->bytes.len - start);
    buf_u64(&f->bytes, f->sum);
}

/* Writes and empties the files, and loads the state. */
static bool load(struct store_fuzz *f, struct file files[FILES], struct consumer_state *s)
{
    static const char *const names[] = {STATE_FILE, STATE_LOG_FILE, STATE_NEXT_FILE};
    struct state_found found;
    size_t log_size = files[LOG].bytes.len;
    for (int i = 0; i < FILES; i++) {
        store_fuzz_put(f, names[i], buf_view(&files[i].bytes));
        buf_free(&files[i].bytes);
    }
    enum store_rc rc = state_log_load(f->host.disk, STORE_FUZZ_DIR "/msgs", NULL, s, &found);
    fuzz_check((rc == STORE_OK || rc == STORE_BAD_STATE) && found.log.size <= log_size);
    return rc == STORE_OK && found.exists;
}

static void check_equal(const struct seqmap *a, const struct seqmap *b)
{
    fuzz_check(a->count == b->count);
    for (const struct seqmap_entry *e = seqmap_after(a, 0); e != NULL; e = seqmap_after(a, e->key))
        fuzz_check(seqmap_get(b, e->key) != NULL && seqmap_get(b, e->key)->a == e->a);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct store_fuzz f;
    struct file files[FILES] = {0};
    struct consumer_state s = {0}, again = {0};
    struct state_log log;
    slice in = slice_make(data, size);
    for (struct fuzz_record r; fuzz_next_record(&in, KINDS, &r);) {
        uint8_t version[sizeof(uint64_t)]; /* with which o.next begins */
        put_u64(version, files[LOG].sum);
        if (r.kind < FILES)
            buf_slice(&files[r.kind].bytes, r.bytes);
        else if (r.kind == LOG_RECORD)
            add_record(&files[LOG], SLICE_EMPTY, r.bytes);
        else
            add_record(&files[NEXT], slice_make(version, files[NEXT].bytes.len == 0 ? sizeof version : 0),
                       r.bytes);
    }
    store_fuzz_start(&f);
    if (load(&f, files, &s)) {
        state_log_begin(&log, &f.host, NULL, &again, SIM_EPOCH_NS, &files[DAT].bytes, &files[LOG].bytes);
        state_log_add(&log, &f.host, NULL, &s, NULL, &files[LOG].bytes);
        fuzz_check(load(&f, files, &again));
        fuzz_check(again.floor.stream == s.floor.stream && again.delivered.stream == s.delivered.stream);
        check_equal(&s.pending, &again.pending);
        check_equal(&s.redelivered, &again.redelivered);
    }
    consumer_state_free(&s);
    consumer_state_free(&again);
    store_fuzz_stop(&f);
    return 0;
}

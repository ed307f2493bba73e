/* The summary of a block (store/format/summary.h). The input is a list of changes to a valid one, each two
 * bytes of offset and a new byte. The first byte selects compression, and whether the checksums are made to
 * hold again.
 *
 * A store starts on the result, searches, counts and purges. It never gives out a message that was not
 * stored. With the checksums left alone, every answer is right. */
#include "store_fuzz.h"
#include "store/format/summary_private.h"

#include <stdio.h>

#define FILE_NAME "2.fss"
enum { MESSAGES = 90, SUBJECTS = 10, REMOVED = 31 };

static slice subject_at(uint64_t seq, char buf[32])
{
    return slice_make(buf, (size_t)snprintf(buf, 32, "s.%u.x", (unsigned)(seq % SUBJECTS)));
}

static void fill(struct store_fuzz *f)
{
    struct store *s;
    bool removed;
    char buf[32];
    fuzz_check(file_store_open(&f->o, &s) == STORE_OK);
    for (uint64_t i = 1, seq; i <= MESSAGES; i++) {
        const struct store_append a = {
            .ts = SIM_EPOCH_NS + (int64_t)i, .ttl_s = i % 7 == 0, .subject = subject_at(i, buf)};
        fuzz_check(store_append(s, &a, SIM_EPOCH_NS, &seq) == STORE_OK);
        fuzz_check(i != REMOVED + 2 || store_remove(s, REMOVED, STORE_REMOVE, &removed) == STORE_OK);
    }
    fuzz_check(store_sync_now(s) == STORE_OK);
    for (int i = 0; i < 10; i++)
        fuzz_check(store_maintain(s, SIM_EPOCH_NS) == STORE_OK);
    fuzz_check(store_close(s, SIM_EPOCH_NS) == STORE_OK);
}

static void put_checksums(const struct summary *s, uint8_t *file)
{
    for (size_t i = 0, at = SUMMARY_PREFIX_SIZE; i <= SUMMARY_LISTS + s->pages; at = s->sections[i++].at) {
        size_t end = s->sections[i].at - STORE_SUM_SIZE;
        if (end > at)
            put_u64(file + end, summary_checksum(&s->keys, at, slice_make(file + at, end - at)));
    }
}

static void change_summary(struct store_fuzz *f, struct byte_reader *changes, bool forges)
{
    const struct summary_keys keys = {.hash = hash_key_block(f->o.name, 2)};
    struct byte_buf file = {0};
    struct summary *s;
    fuzz_check(files_read(f->host.disk, STORE_FUZZ_DIR "/msgs/" FILE_NAME, UINT16_MAX, &file) == STORE_OK);
    slice bytes = buf_view(&file);
    fuzz_check(summary_open(summary_source_of(&bytes), bytes.len, &keys, &s) == STORE_OK);
    while (reader_left(changes) >= 3) {
        size_t at = take_u16(changes) % file.len;
        file.ptr[at] = take_u8(changes);
    }
    if (forges)
        put_checksums(s, file.ptr);
    store_fuzz_put(f, FILE_NAME, bytes);
    summary_free(s);
    buf_free(&file);
}

static void read_matches(struct store *s, slice subject, uint64_t expected, bool forged)
{
    const struct store_filter filter = {.subjects = &subject, .count = 1};
    struct store_cursor counted = {0};
    struct store_msg m = {0};
    uint64_t found = 0;
    char buf[32];
    for (; store_next(s, filter, m.seq + 1, &m, NULL) == STORE_OK; found++)
        fuzz_check(m.seq <= MESSAGES && slice_eq(m.subject, subject_at(m.seq, buf)));
    while (store_pending_piece(s, filter, 41, false, 1000, &counted) == STORE_MORE) {
    }
    fuzz_check(forged || (found == expected && counted.count == 5));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct byte_reader in = byte_reader_of(slice_make(data, size));
    struct store_cursor purged = {0};
    struct store_fuzz f;
    struct store *s;
    uint64_t seq;
    uint8_t mode = take_u8(&in);
    bool forged = (mode & 1) != 0;
    store_fuzz_start(&f);
    f.o.block_size = 1000;
    f.o.summary_min = 1;
    f.o.compress = (mode & 2) != 0;
    f.o.limits.allow_ttl = true;
    fill(&f);
    change_summary(&f, &in, forged);
    fuzz_check((mode & 4) != 0 || disk_unlink(f.host.disk, STORE_FUZZ_DIR "/msgs/index.db") == 0);
    fuzz_check(file_store_open(&f.o, &s) == STORE_OK);
    read_matches(s, SLICE_LIT("s.1.x"), MESSAGES / SUBJECTS - 1, forged);
    read_matches(s, SLICE_LIT("*.2.*"), MESSAGES / SUBJECTS, forged);
    fuzz_check((store_seq_from_time(s, SIM_EPOCH_NS + 45, &seq) == STORE_OK && seq == 45) || forged);
    while (store_purge_piece(s, SLICE_EMPTY, 71, 0, 10, &purged) == STORE_MORE) {
    }
    fuzz_check(forged || purged.count == 69);
    fuzz_check(store_close(s, SIM_EPOCH_NS) == STORE_OK);
    store_fuzz_stop(&f);
    return 0;
}

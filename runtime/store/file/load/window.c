/* Windows: small parts of a block that are read separately.
 *
 * An isolated reader needs a few messages, not the 8 MiB around them. So each block keeps the offsets
 * (places) of some of its records, and the bytes between two places are read, verified and cached like a
 * small block. Windows serve only intact data. If a window is damaged, the whole block is read, which
 * diagnoses, corrects and reports the damage (load.c). A block that is known to be damaged is always read
 * whole. */
#include "store/file/load/load.h"

#include "base/descriptors.h"
#include "base/turn_work.h"
#include "store/file/load/unreadable.h"

/* ---- windows ---- */

struct span block_span(const struct block *b, size_t i)
{
    const struct places *p = &b->places;
    const struct image *tail = b->image;
    bool final = i + 1 == p->count;
    struct span s = {.at = p->place[i].at,
                     .end = final ? (p->piece != NULL ? p->end : b->raw) : p->place[i + 1].at,
                     .since = i == 0 ? 0 : place_seq(p, i),
                     .until = final ? b->last : place_seq(p, i + 1) - 1};
    /* The bytes from tail->base on are held in memory by the block's own image, so the window ends there. */
    if (tail != NULL && tail->base < s.end) {
        s.end = tail->base;
        if (tail->count > 0 && image_seq(tail, 0) <= s.until)
            s.until = image_seq(tail, 0) - 1;
    }
    return s;
}

/* Verifies the window's records and notes their offsets. Returns STORE_CORRUPT if a record is damaged or a
 * live message is missing. */
static enum store_rc index_window(struct block *b, struct image *m, const struct span *s)
{
    turn_spend(m->len / TURN_BYTES_A_UNIT);
    uint64_t last = 0, live = 0;
    struct record r;
    size_t at = 0;
    for (; at < m->len; at += r.size) {
        if (record_decode(m->buf->bytes + at, m->len - at, &b->hash, &r) != RECORD_GOOD)
            return STORE_CORRUPT;
        if (r.kind != RECORD_MESSAGE || r.seq <= last)
            continue;
        if (!image_add_offset(m, (uint32_t)at, r.seq))
            return STORE_NO_MEMORY;
        last = r.seq;
        live += block_is_live(b, r.seq);
    }
    return live == block_live_count(b, s->since, s->until) ? STORE_OK : STORE_CORRUPT;
}

/* Caches the bytes as window `i` of the block, if they are intact. */
static enum store_rc window_adopt(struct block *b, size_t i, const struct span *s, const uint8_t *bytes,
                                  bool lasting)
{
    struct store_cache *c = b->fs->host.cache;
    struct place *place = &b->places.place[i];
    size_t len = (size_t)(s->end - s->at);
    struct image *m = lasting ? image_new_lasting(c, b, s->at, len) : image_new(c, b, s->at, len);
    if (m == NULL)
        return STORE_NO_MEMORY;
    m->is_window = true;
    m->place = i;
    m->since = s->since;
    m->until = s->until;
    m->len = (size_t)(s->end - s->at);
    memcpy(m->buf->bytes, bytes, m->len);
    enum store_rc rc = index_window(b, m, s);
    if (rc != STORE_OK) {
        image_free(c, m);
        return rc;
    }
    if (place->window != NULL)
        image_free(c, place->window);
    place->window = m;
    image_touch(c, m);
    return STORE_OK;
}

enum store_rc windows_adopt(struct block *b, size_t i, uint64_t from, slice bytes)
{
    enum store_rc rc = STORE_OK;
    const struct image *before = i > 0 ? b->places.place[i - 1].window : NULL;
    bool lasting = before == NULL || !image_is_newest(b->fs->host.cache, before);
    size_t end = i;
    while (end < b->places.count && block_span(b, end).end <= from + bytes.len &&
           block_span(b, end).at >= from)
        end++;
    if (end == i)
        return STORE_EOF;
    /* Going backwards makes the requested window the most recently used. */
    while (rc == STORE_OK && end-- > i) {
        struct span s = block_span(b, end);
        if (s.at < s.end && (end == i || b->places.place[end].window == NULL))
            rc = window_adopt(b, end, &s, bytes.ptr + (s.at - from), lasting);
    }
    return rc;
}

#define READ_AHEAD_WINDOWS 16 /* The most windows that are read at once for a sequential reader. */

size_t windows_wanted(const struct block *b, size_t i, uint64_t most, struct span *all)
{
    const struct places *p = &b->places;
    bool reads_on = i > 0 && p->place[i - 1].window != NULL;
    size_t n = 1;
    *all = block_span(b, i);
    for (; reads_on && n < READ_AHEAD_WINDOWS && i + n < p->count; n++) {
        struct span s = block_span(b, i + n);
        if (p->place[i + n].window != NULL || s.at >= s.end || s.end - all->at > most)
            break;
        all->end = s.end;
        all->until = s.until;
    }
    return n;
}

/* The most bytes that the owner reads and decompresses itself when a job could do it. */
#define INLINE_READ_MAX (64u << 10)

/* Reads a part of the block's file if it is in the page cache. The file stays open for the next read, unless
 * descriptors are scarce or the read has failed. */
static enum store_rc read_block_part_from_page_cache(struct block *b, const struct crypt_key *key,
                                                     const struct file_part *e, struct byte_buf *out)
{
    struct disk *disk = b->fs->host.disk;
    struct disk_file *file = b->places.reader;
    const bool stays_open = file != NULL || descriptors_are_mostly_free(disk);
    if (file == NULL) {
        char path[DISK_PATH_MAX];
        block_path(b, ".blk", path);
        const int opened = stays_open ? disk_open_lasting(disk, path, DISK_READ | DISK_DISPOSABLE, &file)
                                      : disk_open(disk, path, DISK_READ, &file);
        if (opened < 0)
            return files_rc(opened);
    }
    b->places.reader = file;
    const enum store_rc rc = part_read(file, key, e, true, out);
    if (rc != STORE_OK || !stays_open)
        places_close_block_file(&b->places);
    return rc;
}

/* Reads window `i` synchronously. With `cached` it returns STORE_AGAIN unless the part is small and in the
 * page cache. */
static enum store_rc read_window(struct block *b, size_t i, bool cached, struct image **out)
{
    struct span s = block_span(b, i), more;
    struct file_part e = block_file_part(b, s.at, s.end);
    if (cached && windows_wanted(b, i, INLINE_READ_MAX, &more) > 1) {
        struct file_part longer = block_file_part(b, more.at, more.end);
        e = longer.len <= INLINE_READ_MAX ? longer : e;
    }
    if (cached && e.len > INLINE_READ_MAX)
        return STORE_AGAIN;
    SCOPED_BUF bytes = {0};
    char path[DISK_PATH_MAX];
    enum store_rc rc = block_load_key(b);
    const struct crypt_key *key = b->fs->encrypted && !b->plain_file ? &b->key : NULL;
    if (rc == STORE_OK && cached) {
        rc = read_block_part_from_page_cache(b, key, &e, &bytes);
    } else if (rc == STORE_OK) {
        block_path(b, ".blk", path);
        rc = part_open_file_and_read(b->fs->host.disk, path, key, &e, &bytes);
    }
    if (rc == STORE_OK)
        rc = windows_adopt(b, i, e.plain, buf_view(&bytes));
    *out = b->places.place[i].window;
    return rc;
}

/* ---- finding the image that covers a sequence ---- */

/* Returns true if the block's own image covers the sequence. */
static bool own_image_covers(const struct block *b, uint64_t seq)
{
    const struct image *m = b->image;
    return m != NULL && (m->base == 0 || (m->count > 0 && m->first_seq <= seq));
}

/* Returns window `i` if it is in memory and covers the sequence, or else NULL. */
static struct image *window_of(struct block *b, size_t i, uint64_t seq)
{
    struct image *m = b->places.place[i].window;
    if (m == NULL || seq <= m->until)
        return m;
    image_free(b->fs->host.cache, m); /* The block has grown since the window was read. */
    return NULL;
}

bool block_has_part(const struct block *b, uint64_t seq)
{
    const struct places *p = &b->places;
    return own_image_covers(b, seq) || (p->count > 0 && p->place[place_of(p, seq)].window != NULL);
}

enum store_rc block_part(struct block *b, uint64_t seq, struct image **out)
{
    struct store_cache *c = b->fs->host.cache;
    enum store_rc rc = STORE_OK;
    if (own_image_covers(b, seq)) {
        *out = b->image;
        image_touch(c, *out);
        return STORE_OK;
    }
    if (!b->places.known && !b->damaged && (rc = summary_learn_places(b)) == STORE_NOT_FOUND)
        rc = fetch_block(b, false) ? STORE_AGAIN : block_learn(b);
    if (files_trouble(rc) || rc == STORE_AGAIN)
        return rc;
    if (!b->places.known) /* The block is damaged, so every job would fail on it again. */
        return block_load(b, out);
    if (b->damaged || (b->compressed && b->places.piece == NULL) || b->fs->cut_count > 0 ||
        b->places.count == 0)
        return fetch_block(b, true) ? STORE_AGAIN : block_load(b, out);
    size_t i = place_of(&b->places, seq);
    *out = window_of(b, i, seq);
    if (*out != NULL) {
        image_touch(c, *out);
        return STORE_OK;
    }
    const struct span span = block_span(b, i);
    if (span.at >= span.end) /* The sequence precedes the block's messages, which are all in its own image. */
        return block_load(b, out);
    if (fetch_possible(b) && !turn_is_overdue() && read_window(b, i, true, out) == STORE_OK)
        return STORE_OK;
    if (fetch_windows(b, i))
        return STORE_AGAIN;
    rc = read_window(b, i, false, out);
    bool failed = files_trouble(rc) && !unreadable_is_damage(b->fs, rc);
    return rc == STORE_OK || failed ? rc : block_load(b, out);
}

enum store_rc block_all(struct block *b, struct image **out)
{
    bool there = b->image != NULL && b->image->base == 0;
    return !there && fetch_block(b, true) ? STORE_AGAIN : block_load(b, out);
}

/* Entries of stream and consumer groups: what Go servers have said to each other, there and back. */
#include "entry_again.h"
#include "golden/rec.h"
#include "raft/wire.h"
#include "unit.h"

#include <midge/route.h>

struct counts {
    unsigned of[ENTRY_OPS];
    unsigned packed;
    unsigned states;
    unsigned ends; /* of catch ups */
};

static void check_entry(slice bytes, struct entry_scratch *room, struct counts *n)
{
    struct entry e;
    struct byte_buf again = {0};
    CU_ASSERT_EQUAL_FATAL(entry_read(bytes, room, &e), ENTRY_OK);
    n->of[e.op]++;
    entry_again(&e, &again);
    if (bytes.ptr[0] == ENTRY_MESSAGE_COMPRESSED) { /* another packer may pack otherwise */
        struct entry two;
        struct entry_scratch other = {0};
        n->packed++;
        CU_ASSERT(again.ptr[0] == ENTRY_MESSAGE_COMPRESSED && again.len < 200);
        CU_ASSERT_EQUAL_FATAL(entry_read(buf_view(&again), &other, &two), ENTRY_OK);
        CU_ASSERT(two.message.data.len == 10240 && slice_eq(two.message.data, e.message.data));
        CU_ASSERT(slice_eq(two.message.subject, e.message.subject) && two.message.ts == e.message.ts);
        entry_scratch_free(&other);
    } else {
        CU_ASSERT(slice_eq(buf_view(&again), bytes));
    }
    buf_free(&again);
}

static void check_state(slice bytes, struct entry_scratch *room, struct counts *n)
{
    struct stream_state_head h;
    slice blocks;
    CU_ASSERT_EQUAL(entry_read_state(bytes, room, &h, &blocks), ENTRY_OK);
    CU_ASSERT(h.last >= h.first && h.msgs + h.deleted == h.last - h.first + 1);
    n->states++;
}

/* The letter after the dot tells streams (S-) from consumers (C-); inboxes of catch ups have both. */
static void check_log(const struct codec_fabric_msg *msg, struct raft_wire_entries *v,
                      struct entry_scratch *room, struct counts *n)
{
    struct raft_msg m;
    slice subject = msg->subject;
    bool of_group =
        slice_starts(subject, SLICE_LIT("$NRG.AE.S-")) || slice_starts(subject, SLICE_LIT("$NRG.AE.C-"));
    bool catch_up = slice_starts(subject, SLICE_LIT("$NRG.CR."));
    struct raft_addr to = raft_wire_address(subject, slice_from(subject, 8));
    if ((!of_group && !catch_up) || !raft_wire_decode(to, msg->payload, v, &m))
        return;
    for (size_t i = 0; i < m.append.count; i++) {
        const struct raft_entry *e = &m.append.entries[i];
        if (e->type == RAFT_NORMAL && e->data.ptr[0] >= ENTRY_MESSAGE &&
            e->data.ptr[0] != ENTRY_ASSIGN_CONSUMER_COMPRESSED && e->data.ptr[0] != ENTRY_UPDATE_STREAM)
            check_entry(e->data, room, n);
        if (e->type == RAFT_SNAPSHOT && e->data.len > 0 && e->data.ptr[0] == 42)
            check_state(e->data, room, n);
    }
}

/* covers: JC-10 JC-12 JC-18 JC-19 JC-22 JC-165 (entries) JC-170 */
static void what_a_cluster_has_said_comes_back(void)
{
    struct counts n = {0};
    struct raft_wire_entries v = {0};
    struct entry_scratch room = {0};
    for (size_t f = 0; f < REC_FILES; f++) {
        struct rec_file file = rec_open(rec_files[f]);
        struct rec r;
        while (rec_next(&file, &r)) {
            struct codec_fabric parser;
            struct codec_fabric_event e;
            slice in = r.payload;
            codec_route_init(&parser);
            if (!slice_starts(in, SLICE_LIT("RMSG ")))
                continue;
            CU_ASSERT_EQUAL_FATAL(codec_fabric_next(&parser, &in, &e), CODEC_EVENT);
            check_log(&e.msg, &v, &room, &n);
            if (!slice_starts(e.msg.subject, SLICE_LIT("$JSC.R.")))
                continue;
            if (e.msg.payload.len == 0)
                n.ends++;
            else if (e.msg.payload.ptr[0] != '{') /* of a state that was asked for */
                check_entry(e.msg.payload, &room, &n);
        }
        rec_close(&file);
    }
    static const enum entry_op seen[] = {ENTRY_MESSAGE,   ENTRY_PURGE, ENTRY_REMOVE,  ENTRY_DELIVERED,
                                         ENTRY_ACKED,     ENTRY_SKIP,  ENTRY_BATCH,   ENTRY_REMOVE_RANGE,
                                         ENTRY_BATCH_END, ENTRY_RESET, ENTRY_REQUEST, ENTRY_REQUEST_DONE};
    for (size_t i = 0; i < sizeof seen / sizeof *seen; i++)
        CU_ASSERT(n.of[seen[i]] > 0);
    CU_ASSERT(n.packed > 0 && n.states > 0 && n.ends > 0);
    raft_wire_entries_free(&v);
    entry_scratch_free(&room);
}

static enum entry_rc read_text(const char *bytes, size_t len, struct entry *e)
{
    static struct entry_scratch room;
    uint8_t *copy = malloc(len + 1); /* so that a read beyond the end is noticed */
    memcpy(copy, bytes, len);
    struct entry mine;
    enum entry_rc rc = entry_read(slice_make(copy, len), &room, e != NULL ? e : &mine);
    entry_scratch_free(&room);
    free(copy);
    return rc;
}
#define READ(text) read_text(text, sizeof(text) - 1, NULL)

/* covers: JC-11 JC-20 JC-21 JC-24 */
static void entries_that_are_cut_off_are_refused(void)
{
    struct byte_buf b = {0};
    const struct entry_message m = {
        .lseq = 7, .ts = 1, .subject = SLICE_LIT("a"), .reply = SLICE_LIT("r"), .data = SLICE_LIT("data")};
    const struct entry_batch batch = {SLICE_LIT("id"), 300};
    const struct entry_delivery d = {300, 300, 300, 300, false};
    size_t ends[8], n = 0;
    entry_put_message(&b, &m, NULL, false);
    ends[n++] = b.len - 1; /* the flags may be missing */
    entry_put_message(&b, &m, &batch, true);
    ends[n++] = b.len - 1;
    entry_put_delivered(&b, &d);
    ends[n++] = b.len;
    entry_put_acked(&b, 300, 300);
    ends[n++] = b.len;
    entry_put_skip(&b, 9);
    ends[n++] = b.len;
    entry_put_reset(&b, 9, SLICE_EMPTY);
    ends[n++] = b.len;
    entry_put_range(&b, 9, 3);
    ends[n++] = b.len - 1; /* the line's end */
    for (size_t i = 0, from = 0; i < n; i++) {
        const char *at = (const char *)b.ptr + from;
        CU_ASSERT_EQUAL(read_text(at, ends[i] - from, NULL), ENTRY_OK);
        for (size_t len = 0; len < ends[i] - from; len++)
            CU_ASSERT_EQUAL(read_text(at, len, NULL), ENTRY_BAD);
        from = ends[i] + (i < 2 || i == 6);
    }
    buf_free(&b);
    CU_ASSERT_EQUAL(READ("\x13"), ENTRY_UNKNOWN);
    CU_ASSERT_EQUAL(READ("\x00{}"), ENTRY_UNKNOWN);                  /* the meta group's */
    CU_ASSERT_EQUAL(READ("\x10\x01\x00x\x01\x05{}"), ENTRY_BAD);     /* no message inside */
    CU_ASSERT_EQUAL(READ("\x0e\xff\xff\xff\xff\x0f..."), ENTRY_BAD); /* 4 GB, it says */
    CU_ASSERT_EQUAL(READ("\x0f{\"First\":18446744073709551615,\"Num\":3}"), ENTRY_BAD);
    CU_ASSERT_STRING_EQUAL(entry_fault(SLICE_LIT("\x07")),
                           "jetstream cluster bad replicated delivered update");
    CU_ASSERT_STRING_EQUAL(entry_fault(SLICE_LIT("\x12")), "jetstream cluster bad replicated reset update");
}

/* covers: JC-12 */
static void texts_are_escaped_as_go_does(void)
{
    struct byte_buf b = {0};
    const struct entry_purge p = {.requester = {.stream = SLICE_LIT("S"), .subject = SLICE_LIT("x")},
                                  .last = 5,
                                  .has_request = true,
                                  .request = {.below = 4, .filter = SLICE_LIT("a.>")}};
    entry_put_purge(&b, &p);
    CU_ASSERT(slice_eq(buf_view(&b),
                       SLICE_LIT("\x05{\"stream\":\"S\",\"last_seq\":5,\"subject\":\"x\",\"reply\":\"\","
                                 "\"request\":{\"seq\":4,\"filter\":\"a.\\u003e\"}}\n")));
    buf_free(&b);
}

static bool state_is(const char *bytes, size_t len, uint64_t last, uint64_t failed, uint64_t deleted)
{
    struct entry_scratch room = {0};
    struct stream_state_head h;
    slice blocks;
    struct seqset set = {0};
    uint64_t first, count, all = 0;
    enum entry_rc rc = entry_read_state(slice_make(bytes, len), &room, &h, &blocks);
    struct byte_reader r = byte_reader_of(blocks);
    while (rc == ENTRY_OK && stream_state_get_block(&r, &first, &count, &set)) {
        all += count > 0 ? count : set.count;
        seqset_free(&set);
    }
    entry_scratch_free(&room);
    return rc == ENTRY_OK && !r.bad && h.last == last && h.failed == failed && all == deleted;
}

static void long_headers_are_not_cut(void)
{
    static uint8_t block[70000];
    for (size_t i = 0; i < sizeof block; i++)
        block[i] = (uint8_t)(i % 251);
    for (int decided = 0; decided < 2; decided++) {
        struct byte_buf b = {0};
        struct entry_scratch room = {0};
        struct entry e;
        const struct entry_message m = {.subject = SLICE_LIT("a"),
                                        .stored_subject = SLICE_LIT("b"),
                                        .hdr = slice_make(block, sizeof block),
                                        .data = SLICE_LIT("data"),
                                        .decided = decided};
        entry_put_message(&b, &m, NULL, false);
        CU_ASSERT_EQUAL_FATAL(entry_read(buf_view(&b), &room, &e), ENTRY_OK);
        CU_ASSERT(slice_eq(e.message.hdr, m.hdr) && slice_eq(e.message.data, m.data));
        CU_ASSERT_EQUAL(e.message.decided, m.decided);
        entry_scratch_free(&room);
        buf_free(&b);
    }
}

/* covers: JC-22 JC-165 (states) ST-216 */
static void states_of_all_versions_are_read(void)
{
    static const char old[] = "{\"messages\":3,\"bytes\":90,\"first_seq\":1,\"last_seq\":5,\"clfs\":2,"
                              "\"deleted\":[2,3]}";
    static const char two[] = "\x2a\x02\x01\x32\x01\x03\x04\x01\x03src\x09\x02id\x02\x21\x02\x02";
    static const char three[] = "\x2a\x03\x01\x32\x01\x01\x00\x00";
    CU_ASSERT(state_is("\x2a\x01\x01\x32\x01\x01\x00\x00", 8, 1, 0, 0));
    CU_ASSERT(state_is(old, sizeof old - 1, 5, 2, 2));
    CU_ASSERT(state_is(two, sizeof two - 1, 3, 4, 2));
    CU_ASSERT(!state_is(three, sizeof three - 1, 1, 0, 0));
    CU_ASSERT(!state_is(two, 12, 3, 4, 2));
    CU_ASSERT(!state_is("", 0, 0, 0, 0));
}

/* Returns what entry_read says to the entry with one more byte. */
static enum entry_rc read_with(struct byte_buf *entry, uint8_t trailer, struct entry *e)
{
    struct entry_scratch room = {0};
    buf_u8(entry, trailer);
    enum entry_rc rc = entry_read(buf_view(entry), &room, e);
    entry->len--;
    entry_scratch_free(&room);
    return rc;
}

static void extensions_of_a_newer_server_are_refused(void)
{
    struct byte_buf entries[4] = {0}, purge = {0};
    struct entry e;
    entry_put_acked(&entries[0], 3, 7);
    entry_put_delivered(&entries[1],
                        &(struct entry_delivery){.consumer = 3, .stream = 7, .count = 1, .ts = 5});
    entry_put_skip(&entries[2], 7);
    entry_put_message(&entries[3], &(struct entry_message){.subject = SLICE_LIT("a")}, NULL, false);
    CU_ASSERT(read_with(&entries[0], 1, &e) == ENTRY_OK && e.delivery.is_single && e.delivery.stream == 7);
    CU_ASSERT(read_with(&entries[0], 0, &e) == ENTRY_OK && !e.delivery.is_single);
    for (size_t i = 0; i < 4; i++) {
        CU_ASSERT_EQUAL(read_with(&entries[i], 0, &e), ENTRY_OK);
        CU_ASSERT_EQUAL(read_with(&entries[i], 2, &e), ENTRY_BAD);
    }
    entries[3].len--; /* The next byte takes the place of the flags. */
    CU_ASSERT(read_with(&entries[3], 1, &e) == ENTRY_OK && e.message.sourced);
    CU_ASSERT_EQUAL(read_with(&entries[3], 3, &e), ENTRY_BAD);
    buf_slice(&purge, SLICE_LIT("\x05{\"last_seq\":9,\"request\":{\"older_than\":5}}"));
    CU_ASSERT_EQUAL(read_with(&purge, '\n', &e), ENTRY_BAD);
    buf_free(&purge);
    for (size_t i = 0; i < 4; i++)
        buf_free(&entries[i]);
}

static const struct unit_test tests[] = {
    UNIT_TEST(extensions_of_a_newer_server_are_refused),
    UNIT_TEST(what_a_cluster_has_said_comes_back),
    UNIT_TEST(entries_that_are_cut_off_are_refused),
    UNIT_TEST(long_headers_are_not_cut),
    UNIT_TEST(texts_are_escaped_as_go_does),
    UNIT_TEST(states_of_all_versions_are_read),
};

UNIT_MAIN("entries of stream and consumer groups", tests)

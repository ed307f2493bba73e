#include "delivery/receivers.h"

#include "account/reply_prefix.h"
#include "base/duration.h"
#include "base/must.h"
#include "codec/sink.h"
#include "delivery/mapped_reply.h"
#include "delivery/peers.h"
#include "delivery/reply_notes.h"

#include <midge/subject.h>
#include <pthread.h>

#define RENEW_NS   (RECEIVERS_VALID_NS / 4)
#define REPEAT_NS  NS_PER_MS /* A query is repeated after this time, then at doubling intervals. */
#define KEEP_NS    (2 * NS_PER_SECOND)
#define OVERDUE_NS NS_PER_SECOND
#define FORGET_NS                                                                             \
    (NS_PER_SECOND / 5) /* the least average time between FORGETs; bursts of five are allowed \
                         */
#define NOTHING SLICE_LIT(".")

enum {
    HOPS_MAX = 16,      /* A SURVEY note is dropped after this many hops, which ends any cycle. */
    QUESTION_MAX = 960, /* the maximum length of a SURVEY note without its verb */
    NOTE_MAX = 1000,    /* the maximum length of a note that a connection accepts */
    TABLE_BYTES = 4 << 20,
};

/* The bits of the FINDINGS field in a SURVEYED reply (receivers.h). */
enum { TAKES = 1, DENIES = 2 };

struct receivers {
    struct reply_notes *table; /* the queries and their replies; see enum record */
    _Atomic uint64_t count;
    _Atomic uint64_t changes; /* The number of calls of receivers_invalidate_survey_replies. */
    /* Guards the fields below, each peer's was_answered, and writes to has_denials. */
    pthread_mutex_t lock;
    struct delivery_peer *peers;
    bool has_answered;       /* This server has replied to a peer's survey since its last FORGET note. */
    int64_t forgets_paid_at; /* FORGETs pause while this is 1 s or more ahead. Each adds FORGET_NS. */
};

struct receivers *receivers_new(struct env *env)
{
    struct receivers *r = must_calloc(1, sizeof *r);
    r->table = reply_notes_new(env, KEEP_NS, TABLE_BYTES, &r->count);
    pthread_mutex_init(&r->lock, NULL);
    return r;
}

void receivers_free(struct receivers *r)
{
    if (r == NULL)
        return;
    reply_notes_free(r->table);
    pthread_mutex_destroy(&r->lock);
    free(r);
}

/* ---- which peers are asked ---- */

static void send_note(struct delivery *d, struct delivery_peer *to, slice text)
{
    d->host->ops[to->kind]->note(d, to, text);
}

void receivers_announce_deny_lists(struct delivery *d)
{
    struct receivers *r = d->host->receivers;
    if (receivers_may_have_deny_lists(d))
        return;
    pthread_mutex_lock(&r->lock);
    for (struct delivery_peer *p = receivers_may_have_deny_lists(d) ? NULL : r->peers; p != NULL;
         p = p->next_joined)
        send_note(d, p, SLICE_LIT("DENIES"));
    atomic_store(&d->host->has_denials, true);
    pthread_mutex_unlock(&r->lock);
}

void receivers_add_peer(struct delivery *d, struct delivery_peer *p)
{
    struct receivers *r = d->host->receivers;
    assert(!p->has_joined);
    if (atomic_load(&p->has_denials))
        receivers_announce_deny_lists(d);
    pthread_mutex_lock(&r->lock);
    p->has_joined = true;
    p->joined_at = &r->peers;
    p->next_joined = r->peers;
    if (r->peers != NULL)
        r->peers->joined_at = &p->next_joined;
    r->peers = p;
    if (receivers_may_have_deny_lists(d))
        send_note(d, p, SLICE_LIT("DENIES"));
    pthread_mutex_unlock(&r->lock);
}

void receivers_remove_peer(struct delivery_host *h, struct delivery_peer *p)
{
    if (!p->has_joined)
        return;
    pthread_mutex_lock(&h->receivers->lock);
    p->has_joined = false;
    *p->joined_at = p->next_joined;
    if (p->next_joined != NULL)
        p->next_joined->joined_at = p->joined_at;
    pthread_mutex_unlock(&h->receivers->lock);
}

void receivers_on_peer_has_deny_lists(struct delivery *d, struct delivery_peer *p)
{
    atomic_store(&p->has_denials, true);
    if (p->has_joined)
        receivers_announce_deny_lists(d);
}

/* A FORGET note makes a peer discard its cached survey replies. The notes are rate-limited, so that a client
 * that subscribes all the time cannot stall other consumers. */
void receivers_invalidate_survey_replies(struct delivery *d)
{
    struct receivers *r = d->host->receivers;
    const int64_t now = d->loop->now;
    pthread_mutex_lock(&r->lock);
    atomic_fetch_add(&r->changes, 1);
    if (r->has_answered && r->forgets_paid_at < now + NS_PER_SECOND) {
        r->has_answered = false;
        r->forgets_paid_at = (r->forgets_paid_at > now ? r->forgets_paid_at : now) + FORGET_NS;
        for (struct delivery_peer *p = r->peers; p != NULL; p = p->next_joined) {
            if (p->was_answered)
                send_note(d, p, SLICE_LIT("FORGET"));
            p->was_answered = false;
        }
    }
    pthread_mutex_unlock(&r->lock);
}

void receivers_on_forget_note(struct delivery *d, struct delivery_peer *p)
{
    atomic_fetch_add(&p->forgets, 1);
    if (p->has_joined)
        receivers_invalidate_survey_replies(d);
}

/* ---- questions ---- */

/* Removes the next word from the text, and returns it. A subject may have any byte but a space. */
static slice next_word(slice *text)
{
    const uint8_t *space = text->len > 0 ? memchr(text->ptr, ' ', text->len) : NULL;
    const slice word = slice_first(*text, space == NULL ? text->len : (size_t)(space - text->ptr));
    *text = slice_from(*text, word.len + 1);
    return word;
}

static slice skip_words(slice text, unsigned count)
{
    while (count-- > 0)
        (void)next_word(&text);
    return text;
}

enum { NUMBER_WORDS = 3, QUESTION_WORDS = 6 };

static void put_word(struct codec_out *out, slice word)
{
    if (out->len > 0)
        codec_out_byte(out, ' ');
    codec_out_put(out, word.len > 0 ? word : NOTHING);
}

static void put_number(struct codec_out *out, uint64_t number)
{
    uint8_t digits[20];
    put_word(out, sink_digits(digits, number));
}

static uint64_t number_of(slice word)
{
    uint64_t number = 0;
    for (size_t i = 0; i < word.len; i++)
        number = number % (UINT64_MAX / 16) * 10 + (word.ptr[i] & 0xfu);
    return number;
}

/* The kinds of entry in `table`. Queries and replies are separate entries, because different loops write them
 * and must not overwrite each other. */
enum record {
    ASKED,    /* a struct asking, keyed by the query's text */
    ANSWERED, /* a struct answer_note, keyed by the query's text */
    RECALLED, /* the latest struct answer_note, keyed by the query without HOPS, SINCE and SEQ */
    RECORDS
};

struct asking {
    int64_t opened_at; /* when the first query since the last reply was sent */
    int64_t asked_at;
};

/* A peer's reply. The table stores only the used bytes of `entries`. */
struct answer_note {
    int64_t at;
    unsigned forgets; /* the peer's count of FORGET notes when it replied */
    uint16_t findings, len;
    uint8_t entries[NOTE_MAX];
};

static bool load(struct delivery *d, const struct delivery_peer *p, enum record kind, slice words, void *to,
                 size_t size)
{
    struct codec_out out = codec_out_on(to, size);
    return reply_notes_find(d->host->receivers->table,
                            &(struct reply_key){p, p->number * RECORDS + kind, words}, &out, d->loop->now);
}

static void save(struct delivery *d, const struct delivery_peer *p, enum record kind, slice words,
                 slice value)
{
    reply_notes_put(d->host->receivers->table, &(struct reply_key){p, p->number * RECORDS + kind, words},
                    value, d->loop->now);
}

/* Sends a SURVEY note unless one was just sent, and returns how long the peer has not replied, in ns.
 * `is_renewal` refreshes a cached reply, even with a query in flight, as a round trip may outlast a reply. */
static int64_t query_peer(struct delivery *d, struct delivery_peer *p, slice words, int64_t answered_at,
                          bool is_renewal)
{
    const int64_t now = d->loop->now;
    struct asking q;
    if (!load(d, p, ASKED, words, &q, sizeof q))
        q = (struct asking){now, now - RENEW_NS};
    if (answered_at >= q.opened_at)
        q.opened_at = now;
    if (now - q.asked_at < RENEW_NS &&
        (is_renewal || now - q.asked_at < REPEAT_NS + q.asked_at - q.opened_at))
        return now - q.opened_at;
    q.asked_at = now;
    save(d, p, ASKED, words, slice_make(&q, sizeof q));
    uint8_t text[NOTE_MAX];
    struct codec_out note = codec_out_on(text, sizeof text);
    put_word(&note, SLICE_LIT("SURVEY"));
    put_word(&note, words);
    send_note(d, p, codec_out_slice(&note));
    return now - q.opened_at;
}

/* Returns the query, or nothing if it is too long. An empty `stored` asks for all receivers' deny entries. */
static slice format_survey_note(const struct survey *s, const struct account *a,
                                const struct delivery_peer *p, slice subject, slice stored,
                                uint8_t text[QUESTION_MAX])
{
    struct codec_out out = codec_out_on(text, QUESTION_MAX);
    put_number(&out, s->hops + 1);
    put_number(&out, s->since);
    put_number(&out, stored.len > 0 ? s->seq : 0);
    put_word(&out, stored);
    put_word(&out, subject);
    put_word(&out, p->kind == DELIVERY_LEAF ? NOTHING : a->name);
    return codec_out_ok(&out) ? codec_out_slice(&out) : SLICE_EMPTY;
}

enum reply { REPLY_KNOWN, REPLY_AWAITED, REPLY_OVERDUE };

static enum reply get_or_request_survey_reply(struct delivery *d, struct delivery_peer *p, slice words,
                                              struct answer_note *found)
{
    if (words.len == 0) {
        *found = (struct answer_note){.findings = DENIES};
        return REPLY_KNOWN;
    }
    const int64_t now = d->loop->now;
    const int64_t at = load(d, p, ANSWERED, words, found, sizeof *found) ? found->at : INT64_MIN;
    const bool is_valid = at > now - RECEIVERS_VALID_NS && found->forgets == atomic_load(&p->forgets);
    const int64_t silence = !is_valid || at <= now - RENEW_NS ? query_peer(d, p, words, at, is_valid) : 0;
    return is_valid ? REPLY_KNOWN : silence < OVERDUE_NS ? REPLY_AWAITED : REPLY_OVERDUE;
}

static bool has_deny_entry_for_subject(slice entries, slice stored)
{
    const slice bare = reply_prefix_strip(stored);
    while (entries.len > 0) {
        const slice entry = next_word(&entries);
        if (entry.len > 0 && (codec_subject_matches(entry, stored) ||
                              (bare.len < stored.len && codec_subject_matches(entry, bare))))
            return true;
    }
    return false;
}

/* Treats an unresponsive peer as denying, so that other members of its queue group get the messages. If the
 * survey collects deny entries, the peer's entry is ">". That matches every stored subject, so the querying
 * server then surveys each of them singly. */
static void treat_unresponsive_peer_as_denying(struct delivery *d, struct delivery_peer *p, slice words,
                                               struct survey *s)
{
    const struct answer_note denial = {.findings = DENIES};
    if (s->stored.len == 0)
        codec_out_put(&s->entries, SLICE_LIT(" >"));
    else
        save(d, p, RECALLED, skip_words(words, NUMBER_WORDS),
             slice_make(&denial, offsetof(struct answer_note, entries)));
}

void receivers_survey_peer(struct delivery *d, struct account *a, struct delivery_peer *p, slice subject,
                           struct survey *s)
{
    uint8_t text[QUESTION_MAX];
    struct answer_note found; /* An initializer would clear its buffer. */
    if (!atomic_load_explicit(&p->has_denials, memory_order_relaxed)) {
        s->takes = true;
        return;
    }
    if (s->recalls) {
        const slice words = skip_words(format_survey_note(s, a, p, subject, s->stored, text), NUMBER_WORDS);
        s->denies = load(d, p, RECALLED, words, &found, sizeof found) && found.findings == DENIES;
        return;
    }
    if (s->hops >= HOPS_MAX)
        return;
    enum reply reply =
        get_or_request_survey_reply(d, p, format_survey_note(s, a, p, subject, SLICE_EMPTY, text), &found);
    /* The reply above lists the deny entries of the peer's receivers. Query the peer again for this stored
     * subject, unless that reply shows that a receiver takes the message and no entry covers the subject. */
    if (reply == REPLY_KNOWN && s->stored.len > 0 &&
        (found.findings != TAKES ||
         has_deny_entry_for_subject(slice_make(found.entries, found.len), s->stored)))
        reply =
            get_or_request_survey_reply(d, p, format_survey_note(s, a, p, subject, s->stored, text), &found);
    if (reply == REPLY_OVERDUE && s->is_in_group)
        treat_unresponsive_peer_as_denying(d, p, format_survey_note(s, a, p, subject, s->stored, text), s);
    if (reply != REPLY_KNOWN) {
        s->awaits_peer = true;
        s->awaits_member |= s->is_in_group && reply == REPLY_AWAITED;
        return;
    }
    s->takes |= (found.findings & TAKES) != 0;
    s->denies |= (found.findings & DENIES) != 0;
    if (s->stored.len == 0)
        codec_out_put(&s->entries, slice_make(found.entries, found.len));
}

/* ---- the path of a message ---- */

static struct delivery_peer *peer_of(const struct sub *sub)
{
    return delivery_kind(sub) >= DELIVERY_ROUTE ? (struct delivery_peer *)sub->target : NULL;
}

void receivers_survey_sub(struct delivery *d, const struct origin *from, struct account *a,
                          const struct sub *sub, slice subject, struct survey *s)
{
    struct delivery_peer *p = peer_of(sub);
    const struct delivery_ops *ops = d->host->ops[p != NULL ? p->kind : delivery_kind(sub)];
    if (p != NULL && !peers_may_forward(from, p, subject))
        return;
    if (ops->survey != NULL)
        ops->survey(d, from, a, sub, subject, s);
    else if (p != NULL)
        receivers_survey_peer(d, a, p, subject, s);
    else
        s->takes = true;
}

/* If `subject` is the reply subject of a request that came from another cluster, surveys the receivers of its
 * `_GR_.` form there. Returns whether it has found a connection that leads to them. */
static bool survey_gateway_reply_receivers(struct delivery *d, const struct origin *from, struct account *a,
                                           slice subject, struct survey *s)
{
    bool found = false;
    if (atomic_load_explicit(&d->host->reply_map_count, memory_order_relaxed) == 0 ||
        (subject = reply_map_find(d, from, a, subject)).len == 0)
        return false;
    const struct sublist_result *r = delivery_match(d, a, subject);
    for (uint32_t i = 0; i < r->plain_count; i++) {
        const struct delivery_peer *p = peer_of(r->plain[i]);
        if (p != NULL && (p->answers || p->spoke)) {
            found = true;
            receivers_survey_sub(d, from, a, r->plain[i], subject, s);
        }
    }
    return found;
}

static void survey_matching_subs(struct delivery *d, const struct origin *from, struct account *a,
                                 slice subject, struct survey *s)
{
    const struct sublist_result *r = delivery_match(d, a, subject);
    /* A gateway in optimistic mode gets the message even if no subscription matches. */
    s->takes |= r->plain_count + r->group_count == 0 && from->from != FROM_ROUTE &&
                from->from != FROM_GATEWAY &&
                atomic_load_explicit(&d->host->gateways_optimistic, memory_order_relaxed);
    for (uint32_t i = 0; i < r->plain_count && !(s->takes && s->stored.len > 0); i++)
        receivers_survey_sub(d, from, a, r->plain[i], subject, s);
    const bool was_in_group = s->is_in_group;
    s->is_in_group = true;
    /* Every peer with group members is queried, because their replies decide which member is chosen. */
    for (const struct sublist_group *g = r->groups; g < r->groups + r->group_count; g++) {
        for (uint32_t i = 0; i < g->count && !slice_starts(g->queue, SLICE_LIT(PEERS_ONCE)); i++) {
            const struct sub *member = g->members[i];
            if (peer_of(member) != NULL ? i == 0 || member != g->members[i - 1]
                                        : !s->takes || s->stored.len == 0)
                receivers_survey_sub(d, from, a, member, subject, s);
        }
    }
    s->is_in_group = was_in_group;
}

void receivers_survey(struct delivery *d, const struct origin *from, struct account *a, slice subject,
                      struct survey *s)
{
    if (d->depth + 1 == DELIVERY_DEPTH_MAX || subject.len == 0)
        return;
    d->depth++;
    if (!survey_gateway_reply_receivers(d, from, a, subject, s))
        survey_matching_subs(d, from, a, subject, s);
    d->depth--;
}

bool receivers_member_would_deny(struct delivery *d, const struct origin *from, const struct sub *member,
                                 const struct message *m)
{
    struct survey s = {.stored = m->shown, .recalls = true};
    if (atomic_load_explicit(&d->host->receivers->count, memory_order_relaxed) > 0)
        receivers_survey_sub(d, from, d->account, member, m->subject, &s);
    return s.denies;
}

/* ---- servers that make no surveys ---- */

bool receivers_subject_has_legacy_peer(struct delivery *d, struct account *a, slice subject)
{
    bool found = false;
    d->depth++;
    const struct sublist_result *r = delivery_match(d, a, subject);
    for (uint32_t i = 0; !found && i < r->plain_count; i++) {
        const struct delivery_peer *p = peer_of(r->plain[i]);
        found = p != NULL && p->behind == NULL && slice_eq(sub_subject(r->plain[i]), subject) &&
                !atomic_load(&p->has_denials);
    }
    d->depth--;
    return found;
}

bool receivers_has_non_surveying_peer(struct delivery *d)
{
    struct receivers *r = d->host->receivers;
    bool found = false;
    pthread_mutex_lock(&r->lock);
    for (const struct delivery_peer *p = r->peers; !found && p != NULL; p = p->next_joined)
        found = p->kind != DELIVERY_LEAF && !atomic_load(&p->has_denials);
    pthread_mutex_unlock(&r->lock);
    return found;
}

/* ---- answers ---- */

slice receivers_account_of_survey_note(slice words)
{
    return skip_words(words, QUESTION_WORDS - 1);
}

static void run_survey_requested_by_peer(struct delivery *d, const struct origin *from, struct account *a,
                                         slice subject, struct survey *s)
{
    if (from->from == FROM_LEAF || from->from == FROM_SPOKE)
        receivers_survey(d, from, a, delivery_map_subject(d, account_share(a), subject), s);
    else if (d->host->gateways_ctx != NULL && is_mapped_reply(subject))
        d->host->ops[DELIVERY_GATEWAY]->survey_mapped_reply(d, from, a, subject, s);
    else
        receivers_survey(d, from, a, subject, s);
}

void receivers_on_survey_query(struct delivery *d, struct delivery_peer *p, const struct origin *from,
                               struct account *a, slice words)
{
    uint8_t entries[NOTE_MAX], text[NOTE_MAX];
    slice rest = words;
    const uint64_t hops = number_of(next_word(&rest)), since = number_of(next_word(&rest)),
                   seq = number_of(next_word(&rest));
    const slice stored = next_word(&rest), subject = next_word(&rest);
    if (!p->has_joined || words.len > QUESTION_MAX || hops > HOPS_MAX || rest.len == 0)
        return;
    const size_t room = sizeof text - sizeof "SURVEYED 0 " - words.len;
    struct survey s = {.stored = slice_eq(stored, NOTHING) ? SLICE_EMPTY : stored,
                       .seq = seq,
                       .since = since,
                       .hops = (unsigned)hops,
                       .entries = codec_out_on(entries, room)};
    struct receivers *r = d->host->receivers;
    const uint64_t changes = atomic_load(&r->changes);
    if (a != NULL)
        run_survey_requested_by_peer(d, from, a, subject, &s);
    if (survey_is_pending(&s))
        return;
    struct codec_out note = codec_out_on(text, sizeof text);
    put_word(&note, SLICE_LIT("SURVEYED"));
    put_number(&note, (s.takes ? TAKES : 0u) | (s.denies ? DENIES : 0u));
    put_word(&note, words);
    codec_out_put(&note, codec_out_ok(&s.entries) ? codec_out_slice(&s.entries) : SLICE_LIT(" >"));
    pthread_mutex_lock(&r->lock);
    /* Drop the reply if the receivers have changed. It could otherwise arrive after the FORGET note that
     * tells the peer to discard its cached replies. */
    if (atomic_load(&r->changes) == changes) {
        send_note(d, p, codec_out_slice(&note));
        r->has_answered = p->was_answered = true;
    }
    pthread_mutex_unlock(&r->lock);
}

void receivers_on_survey_reply(struct delivery *d, struct delivery_peer *p, slice words)
{
    struct asking q;
    struct answer_note answer = {.at = d->loop->now, .forgets = atomic_load(&p->forgets)};
    answer.findings = (uint16_t)(number_of(next_word(&words)) & (TAKES | DENIES));
    const size_t listed = skip_words(words, QUESTION_WORDS).len;
    const slice entries = slice_from(words, words.len - listed - (listed > 0));
    words.len -= entries.len;
    if (entries.len > sizeof answer.entries || !load(d, p, ASKED, words, &q, sizeof q))
        return;
    answer.len = (uint16_t)entries.len;
    memcpy(answer.entries, slice_ptr(entries), entries.len);
    const slice value = slice_make(&answer, offsetof(struct answer_note, entries) + entries.len);
    save(d, p, RECALLED, skip_words(words, NUMBER_WORDS), value);
    save(d, p, ANSWERED, words, value);
}

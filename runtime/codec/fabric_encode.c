/* fabric_encode.c: events between servers as bytes; the inverse of fabric.c. */
#include "codec/bytes.h"
#include "codec/fabric.h"
#include "codec/payload_rules.h"
#include "codec/sink.h"

static const char *const verb_names[] = {
    [CODEC_VERB_NONE] = "",       [CODEC_VERB_CONNECT] = "CONNECT", [CODEC_VERB_INFO] = "INFO",
    [CODEC_VERB_PING] = "PING",   [CODEC_VERB_PONG] = "PONG",       [CODEC_VERB_OK] = "+OK",
    [CODEC_VERB_ERR] = "-ERR",    [CODEC_VERB_RS_ADD] = "RS+",      [CODEC_VERB_RS_DEL] = "RS-",
    [CODEC_VERB_LS_ADD] = "LS+",  [CODEC_VERB_LS_DEL] = "LS-",      [CODEC_VERB_SUB] = "SUB",
    [CODEC_VERB_UNSUB] = "UNSUB", [CODEC_VERB_A_ADD] = "A+",        [CODEC_VERB_A_DEL] = "A-",
    [CODEC_VERB_RMSG] = "RMSG",   [CODEC_VERB_HMSG] = "HMSG",       [CODEC_VERB_LMSG] = "LMSG",
};

const char *codec_fabric_verb_name(enum codec_fabric_verb verb)
{
    return verb_names[verb];
}

/* Returns the kind of event that the dialect's parser makes of a verb, or 0 if it does not know the verb. */
static unsigned kind_of(enum codec_fabric_dialect dialect, enum codec_fabric_verb verb)
{
    static const uint8_t kinds[] = {
        [CODEC_VERB_CONNECT] = CODEC_FABRIC_CONNECT,
        [CODEC_VERB_INFO] = CODEC_FABRIC_INFO,
        [CODEC_VERB_PING] = CODEC_FABRIC_PING,
        [CODEC_VERB_PONG] = CODEC_FABRIC_PONG,
        [CODEC_VERB_OK] = CODEC_FABRIC_OK,
        [CODEC_VERB_ERR] = CODEC_FABRIC_ERR,
        [CODEC_VERB_RS_ADD] = CODEC_FABRIC_SUB,
        [CODEC_VERB_RS_DEL] = CODEC_FABRIC_UNSUB,
        [CODEC_VERB_LS_ADD] = CODEC_FABRIC_SUB,
        [CODEC_VERB_LS_DEL] = CODEC_FABRIC_UNSUB,
        [CODEC_VERB_SUB] = CODEC_FABRIC_SUB,
        [CODEC_VERB_UNSUB] = CODEC_FABRIC_UNSUB,
        [CODEC_VERB_A_ADD] = CODEC_FABRIC_ACCOUNT_ADD,
        [CODEC_VERB_A_DEL] = CODEC_FABRIC_ACCOUNT_DEL,
        [CODEC_VERB_RMSG] = CODEC_FABRIC_MSG,
        [CODEC_VERB_HMSG] = CODEC_FABRIC_MSG,
        [CODEC_VERB_LMSG] = CODEC_FABRIC_MSG,
    };
    if ((size_t)verb >= sizeof(kinds))
        return 0;
    if (dialect == CODEC_GATEWAY &&
        (verb == CODEC_VERB_LS_ADD || verb == CODEC_VERB_LS_DEL || verb == CODEC_VERB_LMSG))
        return 0;
    if (dialect == CODEC_ROUTE && (verb == CODEC_VERB_SUB || verb == CODEC_VERB_UNSUB))
        return CODEC_FABRIC_IGNORED;
    return kinds[verb];
}

static bool has_any(slice s, const char *bytes)
{
    for (; *bytes != '\0'; bytes++) {
        if (s.len > 0 && memchr(s.ptr, *bytes, s.len) != NULL)
            return true;
    }
    return false;
}

/* An argument, or (empty) none. One pass, as names are short. */
static bool is_name(slice s)
{
    bool blank = false;
    for (size_t i = 0; i < s.len; i++)
        blank |= s.ptr[i] == ' ' || s.ptr[i] == '\t' || s.ptr[i] == '\r' || s.ptr[i] == '\n';
    return !blank;
}

/* Text up to the end of the line, whose first byte is whatever is no blank. */
static bool is_text(slice s)
{
    return s.len > 0 && s.ptr[0] != ' ' && s.ptr[0] != '\t' && !has_any(slice_from(s, 1), "\n");
}

static bool has_header_size(enum codec_fabric_dialect dialect, enum codec_fabric_verb verb)
{
    return verb == CODEC_VERB_HMSG || (dialect == CODEC_ROUTE && verb == CODEC_VERB_LMSG);
}

/* Checks what stands before the subject. Whether a route names accounts, and the origin of an LS-, depends on
 * what its ends have agreed. */
static bool is_lead(enum codec_fabric_dialect dialect, enum codec_fabric_verb verb, slice origin,
                    slice account)
{
    bool needs_origin = dialect == CODEC_ROUTE && (verb == CODEC_VERB_LS_ADD || verb == CODEC_VERB_LMSG);
    if (origin.len == 0
            ? needs_origin
            : !is_name(origin) || !(needs_origin || (dialect == CODEC_ROUTE && verb == CODEC_VERB_LS_DEL)))
        return false;
    return account.len == 0 ? dialect != CODEC_GATEWAY : dialect != CODEC_LEAF && is_name(account);
}

static enum codec_refusal check_msg(enum codec_fabric_dialect dialect, const struct codec_fabric_event *e)
{
    const struct codec_fabric_msg *m = &e->msg;
    if (m->subject.len == 0 || !is_name(m->subject))
        return CODEC_REFUSED_SUBJECT;
    if (!is_name(m->reply))
        return CODEC_REFUSED_REPLY;
    if (!is_lead(dialect, e->verb, m->origin, m->account))
        return CODEC_REFUSED_ACCOUNT;
    if (m->hdr_size > 0 && !has_header_size(dialect, e->verb))
        return CODEC_REFUSED_HEADER_SIZE;
    return payload_check(m->payload_complete, m->payload, m->size, m->hdr_size);
}

static enum codec_refusal check_interest(enum codec_fabric_dialect dialect,
                                         const struct codec_fabric_event *e)
{
    const struct codec_fabric_interest *i = &e->interest;
    if (i->subject.len == 0 || !is_name(i->subject))
        return CODEC_REFUSED_SUBJECT;
    if (!is_name(i->queue))
        return CODEC_REFUSED_QUEUE;
    if (!is_lead(dialect, e->verb, i->origin, i->account))
        return CODEC_REFUSED_ACCOUNT;
    return i->weight <= CODEC_MAX_SIZE ? CODEC_ACCEPTED : CODEC_REFUSED_NUMBER;
}

/* A route refuses a client's UNSUB with more than two arguments. */
static bool has_too_many_words(const struct codec_fabric_event *e)
{
    slice rest = e->text, word;
    size_t count = 0;
    while (e->verb == CODEC_VERB_UNSUB && codec_fabric_queue_next(&rest, &word))
        count++;
    return count > 2;
}

enum codec_refusal codec_fabric_check(enum codec_fabric_dialect dialect, const struct codec_fabric_event *e)
{
    if (e->kind == CODEC_FABRIC_PAYLOAD)
        return CODEC_ACCEPTED;
    if (dialect < CODEC_ROUTE || dialect > CODEC_LEAF || e->kind == 0 || kind_of(dialect, e->verb) != e->kind)
        return CODEC_REFUSED_KIND;
    switch (e->kind) {
    case CODEC_FABRIC_MSG:
        return check_msg(dialect, e);
    case CODEC_FABRIC_SUB:
    case CODEC_FABRIC_UNSUB:
        return check_interest(dialect, e);
    case CODEC_FABRIC_PING:
    case CODEC_FABRIC_PONG:
    case CODEC_FABRIC_OK:
        return CODEC_ACCEPTED;
    default: /* CONNECT, INFO, -ERR, A+, A-, ignored ones */
        return is_text(e->text) && !has_too_many_words(e) ? CODEC_ACCEPTED : CODEC_REFUSED_TEXT;
    }
}

static void put_word(struct sink *s, slice word)
{
    if (word.len == 0)
        return;
    sink_byte(s, ' ');
    if (s->out != NULL)
        bytes_copy(s->out + s->len, word.ptr, word.len);
    s->len += word.len;
}

static void put_size(struct sink *s, uint64_t n)
{
    sink_byte(s, ' ');
    sink_number(s, n);
}

static void put_interest(struct sink *s, const struct codec_fabric_event *e)
{
    const struct codec_fabric_interest *i = &e->interest;
    put_word(s, i->origin);
    put_word(s, i->account);
    put_word(s, i->subject);
    put_word(s, i->queue);
    if (i->queue.len > 0 && e->kind == CODEC_FABRIC_SUB)
        put_size(s, i->weight);
}

static void put_queues(struct sink *s, slice queues)
{
    slice queue;
    while (codec_fabric_queue_next(&queues, &queue))
        put_word(s, queue);
}

static bool has_queues(const struct codec_fabric_msg *m)
{
    slice rest = m->queues, first;
    return rest.len > 0 && codec_fabric_queue_next(&rest, &first);
}

static void put_msg(struct sink *s, enum codec_fabric_dialect dialect, const struct codec_fabric_event *e)
{
    const struct codec_fabric_msg *m = &e->msg;
    put_word(s, m->origin);
    put_word(s, m->account);
    put_word(s, m->subject);
    if (has_queues(m)) {
        sink_put(s, m->reply.len > 0 ? SLICE_LIT(" +") : SLICE_LIT(" |"));
        put_word(s, m->reply);
        put_queues(s, m->queues);
    } else {
        put_word(s, m->reply);
    }
    if (has_header_size(dialect, e->verb))
        put_size(s, m->hdr_size);
    put_size(s, payload_size(m->payload, m->size));
}

static void put_event(struct sink *s, enum codec_fabric_dialect dialect, const struct codec_fabric_event *e)
{
    if (e->kind != CODEC_FABRIC_PAYLOAD)
        sink_put(s, slice_str(verb_names[e->verb]));
    switch (e->kind) {
    case CODEC_FABRIC_PING:
    case CODEC_FABRIC_PONG:
    case CODEC_FABRIC_OK:
        break;
    case CODEC_FABRIC_SUB:
    case CODEC_FABRIC_UNSUB:
        put_interest(s, e);
        break;
    case CODEC_FABRIC_MSG:
        put_msg(s, dialect, e);
        if (payload_is_written(e->msg.payload_complete, e->msg.payload)) {
            sink_lit(s, "\r\n");
            sink_put(s, e->msg.payload);
        }
        break;
    case CODEC_FABRIC_PAYLOAD:
        sink_put(s, e->payload);
        break;
    default: /* CONNECT, INFO, -ERR, A+, A-, ignored ones */
        put_word(s, e->text);
        break;
    }
    sink_lit(s, "\r\n");
}

size_t codec_fabric_encode(enum codec_fabric_dialect dialect, const struct codec_fabric_event *e,
                           uint8_t *out, size_t cap)
{
    if (codec_fabric_check(dialect, e) != CODEC_ACCEPTED)
        return 0;
    struct sink s = {NULL, 0};
    bool fits = e->kind == CODEC_FABRIC_MSG && !payload_is_written(e->msg.payload_complete, e->msg.payload) &&
                codec_fabric_msg_room(&e->msg) <= cap;
    if (!fits) /* count first */
        put_event(&s, dialect, e);
    if (s.len > cap)
        return s.len;
    s = (struct sink){out, 0};
    put_event(&s, dialect, e);
    return s.len;
}

const char *codec_fabric_error_text(int kind)
{
    switch ((enum codec_fabric_error)kind) {
    case CODEC_FABRIC_NO_ERROR:
        return "no error";
    case CODEC_FABRIC_UNKNOWN_OP:
        return "unknown protocol operation";
    case CODEC_FABRIC_MAX_CONTROL_LINE:
        return "maximum control line exceeded";
    case CODEC_FABRIC_SUB_ARGS:
        return "interest takes a subject, perhaps a queue with its weight, and the fields that precede them";
    case CODEC_FABRIC_UNSUB_ARGS:
        return "the end of interest takes a subject, perhaps a queue, and the fields that precede them";
    case CODEC_FABRIC_MSG_ARGS:
        return "a message takes a subject, perhaps replies and queues, and its size";
    case CODEC_FABRIC_REPLY_INDICATOR:
        return "a list of queues begins with + or |";
    case CODEC_FABRIC_MSG_SIZE:
        return "the size of a message is not a number of 1 to 9 digits";
    case CODEC_FABRIC_MSG_HDR_SIZE:
        return "the header size of a message is not a number of 1 to 9 digits";
    case CODEC_FABRIC_HDR_GT_TOTAL:
        return "the header size of a message is larger than its total size";
    }
    return "unknown error";
}

/* session.c: the connections of an input. */
#include "server/commands/decode/session.h"
#include "base/must.h"
#include "server/commands/decode/conversation.h"
#include <stdlib.h>

struct session {
    uint64_t number;
    uint64_t last;     /* chunk that touched it last */
    uint64_t bytes[2]; /* that each side has sent */
    bool closed[2];
    struct ends *ends; /* NULL: not known. The conversation keeps the pointer, while sessions move. */
    struct conversation *conversation; /* NULL: the connection is not selected */
};

struct sessions {
    struct rules rules;
    uint64_t chunks;
    size_t count;
    struct session table[SESSION_MAX];
};

struct sessions *sessions_new(struct printer *printer, enum codec_protocol protocol, bool one, int from)
{
    struct sessions *s = must_calloc(1, sizeof(*s));
    s->rules = (struct rules){.printer = printer, .protocol = protocol, .one = one, .from = from};
    return s;
}

void sessions_show_raft(struct sessions *s)
{
    s->rules.raft = true;
}

void sessions_resync(struct sessions *s)
{
    s->rules.resync = true;
}

void sessions_set_mqtt_version(struct sessions *s, uint8_t version)
{
    s->rules.mqtt_version = version;
}

static void session_free(struct session *c)
{
    if (c->conversation != NULL)
        conversation_free(c->conversation);
    free(c->ends);
}

void sessions_free(struct sessions *s)
{
    for (size_t i = 0; i < s->count; i++)
        session_free(&s->table[i]);
    free(s);
}

size_t sessions_malformed(const struct sessions *s)
{
    return s->rules.malformed;
}

static void remove_session(struct sessions *s, struct session *c)
{
    session_free(c);
    *c = s->table[--s->count];
}

/* Shows what the conversation has held back. */
static bool finish(const struct session *c)
{
    return c->conversation == NULL || conversation_finish(c->conversation);
}

static struct origin origin_of(const struct sessions *s, const struct session *c, const struct chunk *chunk)
{
    return (struct origin){.single = s->rules.one,
                           .connection = chunk->connection,
                           .direction = chunk->direction,
                           .has_time = chunk->has_time,
                           .time = chunk->time,
                           .ends = c->ends};
}

/* A filter of subjects leaves the marks out, because every event names its ends. */
static bool mark(const struct sessions *s, const struct origin *origin, const char *name, uint64_t offset)
{
    struct printer *p = s->rules.printer;
    return origin->ends == NULL || p->selection.subject_count > 0 || printer_mark(p, origin, name, offset);
}

/* Starts a session with its first chunk. Returns false if memory or the output fails. */
static bool begin(struct sessions *s, struct session *c, const struct chunk *chunk)
{
    *c = (struct session){.number = chunk->connection};
    if (!selection_has_connection(&s->rules.printer->selection, chunk->connection, chunk->ends))
        return true;
    if (chunk->ends != NULL) {
        c->ends = must_malloc(sizeof(*c->ends));
        *c->ends = *chunk->ends;
    }
    struct origin origin = origin_of(s, c, chunk);
    origin.direction = CODEC_FROM_DIALER;
    c->conversation = conversation_new(&s->rules, false);
    return mark(s, &origin, "OPEN", 0);
}

/* NULL: out of memory or output. */
static struct session *find(struct sessions *s, const struct chunk *chunk)
{
    struct session *oldest = s->table;
    for (size_t i = 0; i < s->count; i++) {
        struct session *c = &s->table[i];
        if (c->number == chunk->connection)
            return c;
        if (c->last < oldest->last)
            oldest = c;
    }
    if (s->count == SESSION_MAX) {
        if (!finish(oldest))
            return NULL;
        remove_session(s, oldest);
    }
    struct session *c = &s->table[s->count++];
    return begin(s, c, chunk) ? c : NULL;
}

static bool take_bytes(struct session *c, const struct origin *origin, const struct chunk *chunk)
{
    c->bytes[chunk->direction] += chunk->bytes.len;
    if ((chunk->missing != NULL || chunk->joined) &&
        !conversation_gap(c->conversation, origin, chunk->missing))
        return false;
    return conversation_feed(c->conversation, origin, chunk->bytes);
}

bool sessions_feed(struct sessions *s, const struct chunk *chunk)
{
    struct session *c = find(s, chunk);
    if (c == NULL)
        return false;
    struct origin origin = origin_of(s, c, chunk);
    c->last = ++s->chunks;
    bool ok = c->conversation == NULL || take_bytes(c, &origin, chunk);
    if (!chunk->end)
        return ok;
    c->closed[chunk->direction] = true;
    if (c->conversation != NULL)
        ok = conversation_close(c->conversation, chunk->direction) && ok;
    if (c->closed[0] && c->closed[1]) /* What was held back comes before the last mark. */
        ok = finish(c) && ok;
    ok = ok && mark(s, &origin, "CLOSED", c->bytes[chunk->direction]);
    if (c->closed[0] && c->closed[1])
        remove_session(s, c);
    return ok;
}

bool sessions_finish(struct sessions *s)
{
    bool ok = true;
    for (size_t i = 0; i < s->count && ok; i++)
        ok = finish(&s->table[i]);
    return ok;
}

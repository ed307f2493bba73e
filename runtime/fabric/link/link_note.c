/* Sends and receives notes, the extra protocol lines between midge servers (link.h). */
#include "fabric/link/link_private.h"

#include "delivery/peer_streams.h"
#include "delivery/receivers.h"

#include <stdio.h>

#define NOTE_PREFIX "+OK MIDGE "

void link_send_note(struct link *l, struct touched *t, slice text)
{
    struct outbox *o = &l->conn.out;
    char line[LINK_NOTE_MAX];
    size_t len = (size_t)snprintf(line, sizeof line, NOTE_PREFIX "%.*s\r\n", LOG_SLICE(text));
    if (len >= sizeof line || strcspn(line, "\r\n") != len - 2)
        return;
    outbox_lock(o);
    uint8_t *at = o->state == OUTBOX_OPEN ? outbox_room(o, len) : NULL;
    if (at != NULL) {
        memcpy(at, line, len);
        outbox_put(o, len, t);
    } else {
        outbox_touch(o, t);
    }
    outbox_unlock(o);
}

void link_send_note_to_peer(struct delivery *d, struct delivery_peer *to, slice text)
{
    link_send_note(link_of_peer(to), &d->loop->touched, text);
}

static struct delivery *delivery_of(const struct link *l)
{
    return delivery_on(l->params->delivery, l->conn.loop);
}

void link_register_for_surveys(struct link *l)
{
    if (!l->ended)
        receivers_add_peer(delivery_of(l), &l->peer);
}

/* Returns the account that a peer's note names, or NULL. Sets *from to the origin of that peer's messages. */
static struct account *account_named_in_note(struct link *l, slice name, struct origin *from)
{
    if (l->peer.kind == DELIVERY_LEAF)
        return l->kind->account_of_train(l, SLICE_EMPTY, from);
    *from =
        (struct origin){.from = l->peer.kind == DELIVERY_ROUTE ? FROM_ROUTE : FROM_GATEWAY, .self = &l->peer};
    return accounts_find(accounts_now(l->params->accounts), name);
}

static void on_survey(struct link *l, slice words)
{
    struct origin from;
    struct account *a = account_named_in_note(l, receivers_account_of_survey_note(words), &from);
    receivers_on_survey_query(delivery_of(l), &l->peer, &from, a, words);
}

/* Handles a peer's query whether a stream captures a subject. An unknown account gets no reply. */
static void on_peer_streams_query(struct link *l, slice words)
{
    struct origin unused;
    slice name = words;
    (void)link_note_word(&name);
    (void)link_note_word(&name);
    struct account *a = account_named_in_note(l, name, &unused);
    if (a != NULL)
        peer_streams_answer_query(delivery_of(l), &l->peer, a, words);
}

slice link_note_word(slice *words)
{
    size_t len = 0;
    while (len < words->len && words->ptr[len] > ' ')
        len++;
    slice word = slice_first(*words, len);
    *words = slice_from(*words, len + 1);
    return word;
}

/* The parser drops the text after +OK as it arrives, so it must not see a note before its end. */
bool link_is_partial_note(slice in)
{
    return in.len > 0 && in.ptr[0] == '+' && in.len < LINK_NOTE_MAX && memchr(in.ptr, '\n', in.len) == NULL;
}

void link_on_ok_line(struct link *l, slice line)
{
    if (!slice_starts(line, SLICE_LIT(NOTE_PREFIX)) || (l->dial == NULL && !l->received_connect))
        return;
    slice words = slice_from(line, sizeof NOTE_PREFIX - 1), verb = link_note_word(&words);
    while (words.len > 0 && words.ptr[words.len - 1] < ' ')
        words.len--;
    if (slice_eq_str(verb, "PACE"))
        link_on_pace_note(l, words);
    else if (slice_eq_str(verb, "ASK"))
        on_peer_streams_query(l, words);
    else if (slice_eq_str(verb, "TELL"))
        peer_streams_on_verdict_reply(delivery_of(l), &l->peer, words);
    else if (slice_eq_str(verb, "DENIES"))
        receivers_on_peer_has_deny_lists(delivery_of(l), &l->peer);
    else if (slice_eq_str(verb, "FORGET"))
        receivers_on_forget_note(delivery_of(l), &l->peer);
    else if (slice_eq_str(verb, "SURVEY"))
        on_survey(l, words);
    else if (slice_eq_str(verb, "SURVEYED"))
        receivers_on_survey_reply(delivery_of(l), &l->peer, words);
    else if (l->kind->on_note != NULL)
        l->kind->on_note(l, verb, words);
}

/* man_notes.h: the paragraphs of the man page that concern several options or commands. Only help.c includes
 * it. */
#ifndef SERVER_CLI_MAN_NOTES_H
#define SERVER_CLI_MAN_NOTES_H

#include <stddef.h>

/* A row with a title begins a subsection, and a row without one continues it. */
static const struct man_note {
    const char *title, *text;
} man_notes[] = {
    {"Logins",
     "An option overrides its variable and a login in the URL. A variable overrides such a login too, unless "
     "the URL is given with --server. Without --inbox-prefix, the commands take the prefix that a midge "
     "server "
     "names for their user. sub, reply, stream view and kv watch try to reconnect for two minutes."},
    {"Contexts",
     "A login that context add or context copy gets replaces the old one, and only --user keeps the saved "
     "password. A token is sent beside the context's credentials, as an auth callout may need. context add "
     "also "
     "saves the variables, but they do not replace a server or user that is already given."},
    {NULL, "A password, token, JWT, seed or credentials file may be a reference: file://PATH, env://NAME or "
           "data:;base64,TEXT. A TLS file may only be file://PATH. The commands refuse op://, nsc:// and an "
           "nsc entry."},
    {"Reading", "sub --stream uses a temporary consumer only where that removes nothing. Otherwise it gets "
                "each message, "
                "which needs the right to publish to $JS.API.STREAM.MSG.GET.STREAM. On a work queue it "
                "misses a job that a "
                "worker finishes within a tenth of a second."},
    {NULL,
     "stream view, kv history and sub --terminate-at-end stop at the end that existed when they began. kv "
     "ls, "
     "object ls and --last-per-subject read on until they have caught up. In the command of --translate, "
     "{{Subject}} stands for the subject. If that command fails, the payload is shown as it is, and the exit "
     "code is 1."},
    {NULL, "With --json, a message has data and hdrs in base64, headers as an object, and the payload as "
           "text if that "
           "is UTF-8. --raw ends each payload with a newline, except in stream get and kv get. request exits "
           "with 1 if "
           "the reply has Nats-Service-Error or an error status. consumer work leaves a variable above 64 "
           "KiB out of "
           "its program's environment."},
    {"Templates", "A subject, body or header may contain {{Count}}, {{ID}}, {{Time}}, {{TimeStamp}}, "
                  "{{Unix}}, {{UnixNano}} "
                  "and {{Random 10 100}}, a text of 10 to 100 letters and digits. The body of reply may "
                  "contain {{Request}}. "
                  "The standard input is never changed."},
    {"Changes", "--config takes the JSON of the nats tool, or the output of info --json. A duration there is "
                "a text such as "
                "30s, or nanoseconds. A number below a millisecond is refused, because it is probably meant "
                "as seconds. A "
                "consumer's ack_policy is explicit unless the file names another."},
    {NULL,
     "After your answer, a command reads the stream again. It asks again if the change has gained a kind of "
     "risk, or would remove over a tenth more messages. A --max-age below the duplicate window lowers that "
     "window too. An empty --filter removes a consumer's filter. A reset beyond the end of the stream also "
     "skips "
     "the messages that arrive, up to that sequence. kv revert starts the key's time to live again."},
    {"Permissions for buckets",
     "A grant such as read_bucket is the short way. With plain lists, a user of bucket B must subscribe to "
     "its "
     "inbox and publish to $JS.API.STREAM.INFO.KV_B. A get needs $JS.API.STREAM.MSG.GET.KV_B or "
     "$JS.API.DIRECT.GET.KV_B.$KV.B.KEY, and a put needs $KV.B.KEY. del, create and revert need both."},
    {NULL,
     "ls, watch and history need $JS.API.CONSUMER.CREATE.KV_B or "
     "$JS.API.CONSUMER.CREATE.KV_B.*.$KV.B.PATTERN, "
     "and also $JS.API.CONSUMER.MSG.NEXT.KV_B.* and $JS.API.CONSUMER.DELETE.KV_B.*. Of two alternatives, the "
     "first can read every key."},
    {"Files of apply",
     "A key that is repeated in one block is refused, so name several files on the command line, or put "
     "include "
     "inside the streams block. A name with quotes or control characters needs the form of a list, whose "
     "elements have the field name, and in metadata also value. A list replaces the whole list."},
    {NULL,
     "An interest stream gets new subjects and sources only after its consumers exist, in a step that is "
     "shown "
     "as Prepared. Until then a new stream has a subject that ends in .midge-prepared.NAME, and a new mirror "
     "has "
     "limits retention. With --check and --json, an item that the file lacks has the action undeclared."},
    {NULL,
     "export needs the right to list streams and consumers, and apply only the grants that manage the file's "
     "streams. Both fail while a stream or consumer is offline. export warns of a limit that it leaves out "
     "because the stream could not be created with it again."},
    {"Replacing streams",
     "--replace first saves the streams beside the backup, or else in $TMPDIR, /var/tmp, /tmp or the current "
     "directory, whichever has room. After a failure or Ctrl-C, the command puts back each stream that it "
     "has "
     "not replaced yet. The copy is not encrypted, and lacks what is published meanwhile."},
};

#endif

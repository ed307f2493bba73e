/* table.h: declares each command of `midge` and each connection option, once.
 *
 * main_cli.c expands these lists into the tables that give parsing, help, the man page and completion. The
 * server binary uses only the names, to recognize the commands that it passes on
 * (server/config/tool_names.c). A group's subcommands are declared in the file that implements them.
 * arguments.h explains the columns. */
#ifndef SERVER_CLI_TABLE_H
#define SERVER_CLI_TABLE_H

/* clang-format off */

/* X(names, operands, run, flags, more_flags, summary, subcommands) */
#define CLIENT_COMMANDS(X) \
    X("pub publish", "SUBJECT [BODY]", run_pub, pub_flags, NULL, \
      "Publish a message.\nWithout BODY it is read from the standard input.", NULL) \
    X("sub subscribe", "[SUBJECT...]", run_sub, sub_flags, NULL, \
      "Print the messages of subjects, or of a stream.", NULL) \
    X("request req", "SUBJECT [BODY]", run_request, request_flags, NULL, \
      "Send a request and print its reply.\nWithout BODY it is read from the standard input.", NULL) \
    X("reply", "SUBJECT [BODY]", run_reply, reply_flags, NULL, \
      "Answer requests.\n{{Request}} in BODY stands for the request's payload.", NULL) \
    X("trace", "SUBJECT [BODY]", run_trace, trace_flags, NULL, \
      "Show where a message would go, and why not.\n" \
      "Run it as the publisher's user. Nothing is delivered without --deliver.", NULL) \
    X("stream str st s", "", NULL, NULL, NULL, "Manage, view, back up and restore streams.", stream_commands) \
    X("consumer con c", "", NULL, NULL, NULL, "Manage consumers, and take messages.", consumer_commands) \
    X("kv", "", NULL, NULL, NULL, "Use key-value buckets.", kv_commands) \
    X("object obj", "", NULL, NULL, NULL, "Keep files in object stores.", object_commands) \
    X("export", "", run_export, export_flags, NULL, \
      "Print the streams, consumers and buckets as a file.\n`midge apply` reads that file.", NULL) \
    X("apply", "FILE...", run_apply, apply_flags, NULL, \
      "Create and update what such files declare.\n" \
      "It checks all of them first, and deletes nothing. The FILE - is the standard input.", NULL) \
    X("account a", "", NULL, NULL, NULL, "Show, back up and restore an account.", account_commands) \
    X("context ctx", "", NULL, NULL, NULL, "Save and select servers and logins.", context_commands) \
    X("cluster", "", NULL, NULL, NULL, "Show and administer a cluster.", cluster_commands) \
    X("mqtt", "", NULL, NULL, NULL, "List and end MQTT sessions.", mqtt_commands) \
    X("tier", "", NULL, NULL, NULL, "List, verify and recover the streams in a tier.", tier_commands) \
    X("bench", "", run_bench, bench_flags, bench_stream_flags, \
      "Measure a server, or compare two.\n" \
      "Without COMMAND it runs the common loads. It deletes the streams that it creates.", bench_commands) \
    X("top", "[SERVER]", run_top, top_flags, NULL, \
      "Watch a server's connections and their rates. The key q ends it.\n" \
      "A user of the system account sees all of them, and other users those of their account.", NULL) \
    X("events event e", "", run_events, events_flags, NULL, \
      "Print advisories as they happen.\n" \
      "Only the system account receives those about connections and logins.", NULL) \
    X("rtt", "[COUNT]", run_rtt, rtt_flags, NULL, "Measure the round-trip time to each server.", NULL) \
    X("health", "[URL]", run_health, health_flags, NULL, \
      "Exit with 0 if a server is healthy.\nAn http or https URL names its monitoring port.", NULL) \
    X("token", "", NULL, NULL, NULL, "Check an OIDC token against a server's configuration.", token_commands) \
    X("server srv", "", NULL, NULL, NULL, \
      "List servers, report their load, try a mapping, expand grants, or hash a password.", server_commands) \
    X("completion", "", NULL, NULL, NULL, "Print a shell's completion script.", completion_commands)

/* The commands that are programs of their own. X(name, summary) */
#define OTHER_TOOLS(X) \
    X("creds", "Manage the keys and JWTs of operator mode.") \
    X("store", "Inspect, repair and change a store directory.") \
    X("decode", "Show the protocol traffic in a file.") \
    X("capture", "Record the traffic of a connection.")

/* X(names, kind, value, help) */
#define CONNECTION_OPTIONS(X) \
    X("server s", FLAG_TEXT, "URLS", "servers, with commas between them ($NATS_URL; 127.0.0.1:4222)") \
    X("user", FLAG_TEXT, "NAME", "user name, or a token if there is no password ($NATS_USER)") \
    X("password", FLAG_TEXT, "TEXT", "password ($NATS_PASSWORD)") \
    X("token", FLAG_TEXT, "TEXT", "token ($NATS_TOKEN)") \
    X("token-file", FLAG_TEXT, "FILE", "file with a token, read at each connect ($NATS_TOKEN_FILE)") \
    X("creds", FLAG_TEXT, "FILE", "credentials file with a JWT and a seed ($NATS_CREDS)") \
    X("nkey", FLAG_TEXT, "FILE", "file with an nkey seed ($NATS_NKEY)") \
    X("jwt", FLAG_TEXT, "TEXT", "user JWT ($NATS_JWT)") \
    X("seed", FLAG_TEXT, "TEXT", "nkey seed ($NATS_SEED)") \
    X("tlscert", FLAG_TEXT, "FILE", "client certificate ($NATS_CERT)") \
    X("tlskey", FLAG_TEXT, "FILE", "its private key ($NATS_KEY)") \
    X("tlsca", FLAG_TEXT, "FILE", "authorities to trust instead of the system's ($NATS_CA)") \
    X("tlsfirst tls-first", FLAG_SWITCH, NULL, "begin TLS before the server's INFO") \
    X("context", FLAG_TEXT, "NAME", "a saved context ($NATS_CONTEXT; the selected one)") \
    X("no-context", FLAG_SWITCH, NULL, "use no saved context") \
    X("js-domain", FLAG_TEXT, "NAME", "JetStream domain") \
    X("js-api-prefix", FLAG_TEXT, "PREFIX", "subject prefix of an imported JetStream API") \
    X("inbox-prefix", FLAG_TEXT, "PREFIX", "prefix of reply subjects (what the server names; _INBOX)") \
    X("connection-name", FLAG_TEXT, "NAME", "name of the connection in monitoring") \
    X("timeout", FLAG_DURATION, "DURATION", "time to wait for a reply ($NATS_TIMEOUT; 5s)")

/* clang-format on */

#endif

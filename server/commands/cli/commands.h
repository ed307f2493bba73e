/* commands.h: the client commands, as table.h names them. */
#ifndef SERVER_CLI_COMMANDS_H
#define SERVER_CLI_COMMANDS_H

#include "server/commands/cli/arguments.h"

#define COMMANDS_END {NULL, NULL, NULL, NULL, NULL, NULL, NULL}

/* messaging.c */
extern const struct flag pub_flags[], sub_flags[], request_flags[], reply_flags[];
void run_pub(void);
void run_sub(void);
void run_request(void);
void run_reply(void);

/* top.c, events.c, rtt.c, account_info.c and stream_report.c */
extern const struct flag top_flags[], events_flags[], rtt_flags[], account_info_flags[],
    stream_report_flags[], stream_subjects_flags[];
void run_top(void);
void run_events(void);
void run_rtt(void);
void run_account_info(void);
void run_stream_report(void);
void run_stream_subjects(void);

/* object/object.c, context.c, servers.c and completion.c */
extern const struct command object_commands[], context_commands[], server_commands[], completion_commands[];
void context_print_names(void);

/* pending.c, work.c and trace.c */
extern const struct flag pending_flags[], skip_flags[], dead_letter_flags[], work_flags[], trace_flags[];
void run_consumer_pending_command(void);
void run_skip(void);
void run_dead_letter_command(void);
void run_work(void);
void run_trace(void);

/* passwd.c */
extern const struct flag passwd_flags[];
void run_passwd(void);

/* token.c */
extern const struct command token_commands[];

/* declare/ */
extern const struct flag export_flags[], apply_flags[];
void run_export(void);
void run_apply(void);

/* bench/ */
extern const struct flag bench_flags[], bench_stream_flags[];
extern const struct command bench_commands[];
void run_bench(void);

/* permissions.c */
extern const struct flag permissions_flags[];
void run_permissions(void);

/* health.c */
extern const struct flag health_flags[];
void run_health(void);

/* account.c, stream.c, consumer.c, kv.c, cluster.c, mqtt.c and tier.c */
extern const struct command account_commands[], stream_commands[], consumer_commands[], kv_commands[],
    cluster_commands[], mqtt_commands[], tier_commands[];

/* backup.c */
extern const struct flag backup_flags[], restore_flags[];
void run_backup(void);
void run_verify_backup(void);
void run_restore(void);

#endif

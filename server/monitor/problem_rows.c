#include "server/monitor/problem_rows.h"

#include "server/monitor/jsz_rows.h"

struct list_row {
    struct codec_json_array problems;
};

ROW_TABLE(problem_item, ROW_STRING(problem_item_row, account, "account"),
          ROW_STRING(problem_item_row, account_name, "account_name"),
          ROW_STRING(problem_item_row, stream, "stream"), ROW_STRING(problem_item_row, consumer, "consumer"),
          ROW_STRING(problem_item_row, subject, "subject"), ROW_STRING(problem_item_row, detail, "detail"));

ROW_TABLE(reported, ROW_STRING(reported_row, name, "name"), ROW_STRING(reported_row, severity, "severity"),
          ROW_STRING(reported_row, text, "text"), ROW_STRING(reported_row, advice, "advice"),
          ROW_NUMBER(reported_row, count, "count"),
          ROW_OBJECTS(reported_row, items, "items", problem_item_table));

ROW_TABLE(list, ROW_OBJECTS(list_row, problems, "midge_problems", reported_table));

ROW_TABLE(health, ROW_STRING(health_row, status, "status"), ROW_STRING(health_row, error, "error"),
          ROW_RAW(health_row, listed, "midge_problems"));

bool problem_rows_read(struct arena *arena, slice healthz, struct health_row *row)
{
    struct list_row list;
    if (!jsz_read_json(arena, &health_table, healthz, row) ||
        !jsz_read_json(arena, &list_table, healthz, &list))
        return false;
    row->problems = list.problems;
    return true;
}

#include "base/turn_work.h"

#include <stdio.h>
#include <stdlib.h>

static _Thread_local struct {
    uint64_t spent;
    uint64_t unasked; /* The units spent since the last turn_budget call, without exempt work. */
    unsigned exemptions;
    bool runs, checked;
} turn;

void turn_begin(bool checked)
{
    turn.spent = turn.unasked = 0;
    turn.runs = true;
    turn.checked = checked;
}

void turn_end(void)
{
    turn.runs = turn.checked = false;
}

void turn_spend(uint64_t units)
{
    turn.spent += units;
    if (turn.exemptions == 0 && (turn.unasked += units) > TURN_BOUND && turn.checked) {
        fprintf(stderr, "midge: a loop has done %llu units of work in one step\n",
                (unsigned long long)turn.unasked);
        abort();
    }
}

uint64_t turn_spent(void)
{
    return turn.spent;
}

size_t turn_allows(size_t wanted)
{
    size_t half = turn.spent < TURN_SHARE ? (size_t)(TURN_SHARE - turn.spent) / 2 : 0;
    size_t most = half > TURN_BUDGET_MIN ? half : TURN_BUDGET_MIN;
    return turn.runs && most < wanted ? most : wanted;
}

size_t turn_budget(size_t wanted)
{
    turn.unasked = 0;
    return turn_allows(wanted);
}

bool turn_is_overdue(void)
{
    return turn.runs && turn.unasked > TURN_SHARE;
}

char turn_exemption_begin(void)
{
    turn.exemptions++;
    return 0;
}

void turn_exemption_end(const char *)
{
    turn.exemptions--;
}

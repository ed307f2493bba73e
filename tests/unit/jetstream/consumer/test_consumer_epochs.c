/* A consumer's state from a backup or an adoption is not trusted beyond the place where a rollback has cut
 * its stream. */
#include "jetstream/config/consumer_config.h"
#include "jetstream/consumer/epochs.h"
#include "store/consumer/consumer_state.h"
#include "unit.h"

static void an_initial_state_is_older_than_every_epoch(void)
{
    struct stream_epochs epochs = {.group = 42};
    const struct consumer_config config = {0};
    struct consumer_state state = {0};
    CU_ASSERT(epochs_date_initial_state(&epochs, &state));
    CU_ASSERT_EQUAL(epochs_trusted_through(&epochs, &config, &state), UINT64_MAX);

    epochs.slots[0] = (struct stream_epoch){.term = 1000000, .index = 3, .last = 2};
    epochs.newest = epochs.slots[0].term;
    CU_ASSERT_EQUAL(epochs_trusted_through(&epochs, &config, &state), 2);
    consumer_state_free(&state);
}

static const struct unit_test tests[] = {UNIT_TEST(an_initial_state_is_older_than_every_epoch)};
UNIT_MAIN("epochs of a consumer's state", tests)

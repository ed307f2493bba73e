#include "jetstream/config/reserved.h"

#include <midge/subject.h>

bool js_token_is_reserved(slice token)
{
    return slice_eq_str(token, "ACK") || slice_eq_str(token, "FC") || slice_eq_str(token, "SNAPSHOT") ||
           slice_eq_str(token, "EVENT");
}

/* Returns the token at `index` of a subject that begins with "$JS.", and otherwise an empty slice. */
static slice get_js_subject_token(slice subject, int index)
{
    slice token = SLICE_EMPTY;
    bool found = slice_starts(subject, SLICE_LIT("$JS."));
    for (int i = 0; found && i <= index; i++)
        found = codec_subject_token(&subject, &token);
    return found ? token : SLICE_EMPTY;
}

bool js_subject_is_internal(slice subject)
{
    return slice_starts(subject, SLICE_LIT("_R_.")) || slice_starts(subject, SLICE_LIT("_GR_.")) ||
           slice_starts(subject, SLICE_LIT("$GR.")) || js_token_is_reserved(get_js_subject_token(subject, 1));
}

bool js_subject_is_reserved(slice subject)
{
    return js_subject_is_internal(subject) || slice_eq_str(get_js_subject_token(subject, 1), "API") ||
           slice_eq_str(get_js_subject_token(subject, 2), "API");
}

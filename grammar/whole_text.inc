/* whole_text.inc: re2c's settings for the grammars that match a complete text.
 *
 * The machine reads the `struct cursor in` of the enclosing function. After the last byte it sees the symbol `end`, which
 * is no byte, so that a rule can demand the end of the text. A tag is an offset, or UNSET if its part did not match. */
#include <midge/slice.h>

#define UNSET SIZE_MAX

struct cursor {
    slice text;
    size_t at, mark;
};

/* Returns the text between two tags, which is empty if the first is unset. */
__attribute__((unused)) static inline slice between(const struct cursor *in, size_t from, size_t to)
{
    return slice_from(slice_first(in->text, to), from);
}

/* Returns the value of the digits that begin at a tag, or INT64_MAX if it is too large. */
__attribute__((unused)) static inline int64_t number_at(const struct cursor *in, size_t at)
{
    int64_t n = 0;
    for (; at < in->text.len && in->text.ptr[at] >= '0' && in->text.ptr[at] <= '9'; at++)
        n = n < INT64_MAX / 10 ? n * 10 + (in->text.ptr[at] - '0') : INT64_MAX;
    return n;
}

/*!re2c
re2c:api = custom;
re2c:api:style = free-form;
re2c:encoding:ucs2 = 1;
re2c:sentinel = 256;
re2c:tags = 1;
re2c:yyfill:enable = 0;
re2c:define:YYCTYPE = uint16_t;
re2c:define:YYPEEK = "in.at < in.text.len ? in.text.ptr[in.at] : 0x100";
re2c:define:YYSKIP = "in.at++;";
re2c:define:YYBACKUP = "in.mark = in.at;";
re2c:define:YYRESTORE = "in.at = in.mark;";
re2c:define:YYSTAGP = "@@{tag} = in.at;";
re2c:define:YYSTAGN = "@@{tag} = UNSET;";
re2c:define:YYSHIFTSTAG = "@@{tag} += @@{shift};";

end   = [\u0100];
byte  = [\x00-\xff];
digit = [0-9];
space = [ \t\n\v\f\r];
*/

// Keeps a value's line ends through a text field, which turns each into LF.

/**
 * Returns the edited text with the line ends of the original. A line that is new gets the most common one.
 * @type {(original: string, edited: string) => string}
 */
export function withLineEnds(original, edited) {
    const ends = original.match(/\r\n|\r|\n/g) ?? [],
        before = original.split(/\r\n|\r|\n/),
        after = edited.split('\n');
    const usual = 2 * ends.filter((end) => end === '\r\n').length > ends.length ? '\r\n' : '\n';
    const byLine = Map.groupBy(ends.keys(), (i) => before[i]);
    /** @type {(line: string, i: number) => string} */
    const endOf = (line, i) => ends[before.length === after.length ? i : (byLine.get(line)?.shift() ?? -1)] ?? usual;
    return after.map((line, i) => (i + 1 < after.length ? line + endOf(line, i) : line)).join('');
}

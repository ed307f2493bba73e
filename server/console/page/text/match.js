// Compares texts as the user sees them.

/** @param {string} text Returns one form for the spellings that look alike, such as a decomposed umlaut or a narrow space. */
export const plainForm = (text) => text.normalize('NFKC');

/** @type {(text: string) => string} */
export const folded = (text) => plainForm(text).toLowerCase();

/** @param {string} name Returns it as a page shows it: without invisible characters, and with single spaces. */
export const asShown = (name) =>
    plainForm(name)
        .replace(/\p{Default_Ignorable_Code_Point}/gu, '')
        .replace(/\s+/g, ' ')
        .trim();

/** @type {(text: string, search?: string) => boolean} */
export const contains = (text, search = '') => asShown(text).toLowerCase().includes(asShown(search).toLowerCase());

/** @type {(topic: string, filter: string) => boolean} whether an MQTT topic filter matches the topic */
export function matchesTopic(topic, filter) {
    const levels = folded(topic).split('/'),
        wanted = folded(filter).trim().split('/'),
        isOpen = wanted.at(-1) === '#';
    if (isOpen) wanted.pop();
    return (
        (isOpen ? levels.length >= wanted.length : levels.length === wanted.length) &&
        wanted.every((level, i) => level === '+' || level === levels[i])
    );
}

/**
 * Splits a list of subjects at its spaces and commas. A subject may itself have a comma, so the known ones stay whole.
 * @type {(text: string, known?: string[]) => string[]}
 */
export function splitSubjects(text, known = []) {
    const whole = known.filter((subject) => subject.includes(',')).sort((a, b) => b.length - a.length);
    const patterns = whole.map((subject) => `${subject.replace(/[^\w]/g, '\\$&')}(?![^\\s,])`);
    return text.match(new RegExp([...patterns, '[^\\s,]+'].join('|'), 'g')) ?? [];
}

/** @param {string[]} subjects Spaces separate them if one has a comma. */
export const joinSubjects = (subjects) =>
    subjects.join(subjects.some((subject) => `${subject}`.includes(',')) ? ' ' : ',');

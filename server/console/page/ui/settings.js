// Edits a configuration through fields for its common settings, or as JSON. Members without a field are passed on unchanged.
import { encode } from '../text/bytes.js';
import { parse, parseObject, stringify } from '../text/json.js';
import { joinSubjects, splitSubjects } from '../text/match.js';
import { readDuration, readInteger, readSize, writeDuration, writeSize } from '../text/units.js';
import { field, fields, input, select, textarea } from './dialog.js';
import { h } from './dom.js';
import { table } from './table.js';

/**
 * How a value is written in a field and in a command's option. `none` is the value of an empty field.
 * @typedef {{ read(text: string, before?: any): unknown, write(value: any): string, none?: number | string, choices?: Record<string, string> }} Kind
 */

/** @satisfies {Record<string, Kind>} */
export const KINDS = {
    text: { read: (text) => text, write: (value) => `${value}` },
    list: { read: splitSubjects, write: (value) => joinSubjects([value].flat()) },
    count: { read: readInteger, write: (value) => `${value}`, none: -1 },
    size: { read: readSize, write: writeSize, none: -1 },
    duration: { read: readDuration, write: writeDuration, none: 0 },
};

/** @type {(choices: Record<string, string>) => Kind} */
export const choice = (choices) => ({ ...KINDS.text, choices });

/**
 * @typedef {object} Setting
 * @property {string} label
 * @property {string} key a member of the configuration, or of its metadata if it begins with "midge."
 * @property {string} option of the command
 * @property {Kind} kind
 * @property {string} [example] shown in the empty field
 * @property {string} [hint]
 * @property {boolean} [fixed] it cannot be changed after the creation
 */

/** @type {(config: Config, key: string) => any} */
const valueOf = (config, key) => (key.startsWith('midge.') ? config.metadata?.[key] : config[key]);

/** @type {(config: Config, key: string, value: unknown) => Config} */
const withValue = (config, key, value) =>
    parse(
        stringify(
            key.startsWith('midge.')
                ? { ...config, metadata: { ...config.metadata, [key]: value } }
                : { ...config, [key]: value },
        ),
    );

/** @type {(setting: Setting, value: unknown) => string} */
function textOf({ kind }, value) {
    try {
        return value === undefined || value === kind.none ? '' : kind.write(value);
    } catch {
        return stringify(value); // JSON from the user can have any type.
    }
}

/**
 * Returns the members that differ. Each key of the metadata counts as one, except those that the server maintains.
 * @type {(before: Config, after: Config) => { key: string, before: any, after: any }[]}
 */
export function differences(before, after) {
    const [a, b] = [before, after].map(
        ({ metadata, ...rest }) =>
            new Map([
                ...Object.entries(rest),
                ...Object.entries(metadata ?? {})
                    .filter(([key]) => !key.startsWith('_nats.'))
                    .map(
                        ([key, value]) =>
                            /** @type {[string, unknown]} */ ([
                                key.startsWith('midge.') ? key : `metadata.${key}`,
                                value,
                            ]),
                    ),
            ]),
    );
    return [...new Set([...a.keys(), ...b.keys()])]
        .map((key) => ({ key, before: a.get(key), after: b.get(key) }))
        .filter((change) => stringify(change.before) !== stringify(change.after));
}

/** @type {(settings: Setting[], config: Config) => [string, string | undefined][]} the settings in words */
export const describe = (settings, config) =>
    settings.map((setting) => {
        const text = textOf(setting, valueOf(config, setting.key));
        return [
            setting.label,
            text === ''
                ? setting.kind.none === undefined
                    ? undefined
                    : setting.example
                : (setting.kind.choices?.[text] ?? text),
        ];
    });

/**
 * @param {Setting[]} settings
 * @param {Config} base what the command starts from
 * @param {{ existing?: boolean, json?: boolean, first?: Child, complete?: (base: Config, typed: Config) => Config }} options
 *     `first` precedes the fields of the settings, and `complete` adds what the JSON that the user types may omit
 */
export function settingsEditor(settings, base, { existing = false, json = true, first, complete }) {
    let config = base;
    /** @type {Map<unknown, string>} what is wrong, by setting */
    const problems = new Map();
    const source = textarea('json', stringify(config, 2), 14);
    source.ariaLabel = 'All settings as JSON';

    const controls = settings.map((setting) => {
        const { key, kind } = setting,
            text = textOf(setting, valueOf(config, key));
        const control = kind.choices ? select(key, kind.choices, text) : input(key, text, setting.example);
        control.disabled = existing && setting.fixed === true;
        control.oninput = () => {
            try {
                const typed = control.value.trim();
                const value =
                    typed !== '' ? kind.read(typed, valueOf(base, key)) : existing ? kind.none : valueOf(base, key);
                if (typed !== '' && value === 0 && kind.none === -1)
                    throw new Error('The server takes 0 for unlimited. Leave the field empty for that.');
                config = withValue(config, key, value);
                problems.delete(setting);
                problems.delete(source);
                source.value = stringify(config, 2);
            } catch (error) {
                problems.set(setting, `${setting.label}: ${error instanceof Error ? error.message : error}`);
            }
            control.ariaInvalid = `${problems.has(setting)}`;
        };
        return control;
    });
    source.oninput = () => {
        const parsed = parseObject(source.value);
        problems.clear();
        if (parsed === undefined) {
            problems.set(source, 'The settings are not a JSON object.');
            return;
        }
        config = complete?.(base, parsed) ?? parsed;
        settings.forEach((setting, i) =>
            Object.assign(controls[i], { value: textOf(setting, valueOf(config, setting.key)), ariaInvalid: null }),
        );
    };

    /** @type {(key: string, value: unknown) => [string, string] | undefined} the option that sets exactly this value */
    const optionFor = (key, value) => {
        const setting = settings.find((s) => s.key === key);
        if (setting === undefined || value === undefined) return undefined;
        if (value === setting.kind.none) return [setting.option, `${value}`];
        try {
            const text = textOf(setting, value);
            return stringify(setting.kind.read(text)) === stringify(value) ? [setting.option, text] : undefined;
        } catch {
            return undefined;
        }
    };

    return {
        element: [
            fields(
                first,
                settings.map(({ label, hint }, i) => field(label, controls[i], hint)),
            ),
            json && h('details', '', h('summary', '', 'All settings as JSON'), source),
        ],

        /**
         * Returns the configuration and its changes, with the options and the input for a command that makes them.
         * @param {Config} identity the members that name the stream or consumer
         */
        read(identity) {
            for (const problem of problems.values()) throw new Error(problem);
            const result = { ...config, ...identity },
                changes = differences({ ...base, ...identity }, result);
            const options = changes.flatMap(({ key, after }) =>
                [optionFor(key, after)].filter((option) => option !== undefined),
            );
            return options.length === changes.length
                ? { config: result, changes, options: Object.fromEntries(options), input: undefined }
                : { config: result, changes, options: { config: '-' }, input: encode(stringify(result)) };
        },

        /** @param {ReturnType<typeof differences>} changes */
        preview(changes) {
            /** @type {(key: string, value: unknown) => string} */
            const shown = (key, value) => {
                const setting = settings.find((s) => s.key === key);
                return value === undefined
                    ? 'not set'
                    : setting
                      ? textOf(setting, value) || (setting.example ?? 'not set')
                      : stringify(value);
            };
            return h(
                'div',
                'changes',
                table(
                    [
                        ['Change', ({ key }) => settings.find((s) => s.key === key)?.label ?? key],
                        ['Now', ({ key, before }) => h('del', '', shown(key, before)), 'wide'],
                        ['Afterwards', ({ key, after }) => h('ins', '', shown(key, after)), 'wide'],
                    ],
                    changes,
                ),
            );
        },
    };
}

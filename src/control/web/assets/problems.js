// The banner with the overall state and the current problems.

import {breakable, byId, html, message, pill, setText, update, viewUrl} from "./dom.js";
import {SEVERITIES, mergedFaults} from "./faults.js";
import {count, plural} from "./format.js";
import {byCause, failureSubject, failureSummary, hostProblems, remedy} from "./hosts.js";
import {writtenName, writtenServer, writtenText} from "./names.js";
import {isNamedAfter} from "./sites.js";

const SHOWN = 4;
const TONES = {critical: "bad", warning: "warn", notice: "plain"};
const VIEWS = [[/_(errors|slow)$/, "responses"], [/^(server|backend)_/, "servers"], [/^((member_)?certificate|acme|renewal)/, "certificates"]];
const ICONS = {good: ["#1a8f4f", "M5 8l2 2 4-4.5"], warn: ["#c77c00", "M8 4v4M8 11v.1"], bad: ["#d12f25", "M5.5 5l5 5m0-5l-5 5"]};
let isExpanded = false;

export function toggleProblems() {
    isExpanded = !isExpanded;
}

export function collapseProblems() {
    isExpanded = false;
}

function statement({kind, subject, text}) {
    const [, view] = VIEWS.find(([pattern]) => pattern.test(kind)) || [];
    const [backend, server] = subject.split("/");
    const namesServer = kind === "server_down" && text.includes(` at ${server}`) && server.includes(":");
    const [name, rest] = namesServer ? [backend, `a server is ${text}`] : [subject, text];
    const href = view && viewUrl(view, view !== "certificates" && subject);
    return [view ? html("a", {href}, breakable(writtenServer(name))) : html("b", {}, writtenText(name)),
        ...message(`: ${rest}`)];
}

// Takes failures with one cause, and names their nodes unless that is only `self`.
function causeStatement(failures, self) {
    const nodes = [...new Set(failures.map(({node}) => node))].sort().join(", ");
    return `${failureSummary(failures)} in the last 5 minutes: ${failures[0].text}${nodes === self ? "" : ` (on ${nodes})`}`;
}

// The line has the most frequent cause, and a note counts the others.
function failureParts(failures, self) {
    const [main, ...others] = byCause(failures), subject = failureSubject(main[0]), href = viewUrl("failures", subject);
    const causes = others.length === 1 ? "another cause" : `${count(others.length)} other causes`;
    return {line: [html("a", {href}, writtenName(subject)), ...message(`: ${causeStatement(main, self)}`)], others: [],
        effects: [message(remedy(main[0])),
            others.length > 0 && html("a", {href}, `${failureSummary(others.flat())} for ${causes}`)].filter(Boolean)};
}

// Leaves out the host and the number of failures if the line about `cause` has them.
function failureLink(failures, cause) {
    const hosts = [...new Set(failures.map(failureSubject))], host = hosts.length === 1 && hosts[0];
    const isNamed = host && (cause.subject === host || isNamedAfter(cause.subject.split("/")[0], host));
    const prefix = isNamed ? "" : `${writtenName(host) || plural(hosts.length, "host")}: `;
    const causes = byCause(failures).length, total = `${failureSummary(failures)} in the last 5 minutes`;
    return html("a", {href: viewUrl("failures", host)},
        prefix + (cause.kind.endsWith("_errors") ? "see the failures" : causes > 1 ? `${total}, for ${count(causes)} different causes` : total));
}

// Returns a fault's first line, its effects on the same subject, and its problems with other subjects.
function partsOf({problems: [cause, ...rest], failures}, self) {
    if (!cause)
        return failureParts(failures, self);
    const [owner] = cause.subject.split("/"), isEffect = ({kind, subject}) => kind !== cause.kind && [owner, cause.subject].includes(subject);
    return {line: statement(cause), others: rest.filter(problem => !isEffect(problem)),
        effects: [...rest.filter(isEffect).map(({text}) => message(text)), failures.length > 0 && failureLink(failures, cause)].filter(Boolean)};
}

function item({severity, line, effects, others}) {
    const notes = others.length > 0 && !isExpanded ? [...effects, plural(others.length, "related problem")] : effects;
    return html("li", {}, pill(severity, TONES[severity]), html("div", {}, html("p", {}, line),
        isExpanded && others.map(problem => html("p", {}, statement(problem))),
        notes.length > 0 && html("small", {}, notes.flatMap((note, i) => [i > 0 && " · ", note].flat()))));
}

// The favicon is a shield. Its mark tells the states apart without color.
function showIcon(tone) {
    const [color, mark] = ICONS[tone];
    const url = `data:image/svg+xml,${encodeURIComponent(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16">
        <path d="M8 0l7 2v6c0 4-3 7-7 8-4-1-7-4-7-8V2z" fill="${color}"/>
        <path d="${mark}" fill="none" stroke="#fff" stroke-width="2" stroke-linecap="round"/></svg>`)}`;
    if (byId("icon").href !== url)
        byId("icon").href = url;
}

function showBanner(tone, summary, ...details) {
    byId("state").className = `state ${tone}${isExpanded ? "" : " collapsed"}`;
    showIcon(tone);
    setText(byId("summary"), summary);
    update(byId("problems"), details);
}

// Returns the tone and the summary. `suspects` is the number of hosts that have a notice.
function overallState(critical, warning, restarts, suspects) {
    const counts = [critical && plural(critical, "critical problem"), warning && plural(warning, "warning")].filter(Boolean).join(", ");
    if (critical + warning > 0)
        return critical > 0 ? ["bad", `Failing: ${counts}`] : ["warn", `Degraded: ${counts}`];
    if (restarts > 0)
        return ["warn", `Restarting: ${plural(restarts, "backend")}`];
    return suspects > 0 ? ["warn", `Check ${plural(suspects, "host")}`] : ["good", "Healthy"];
}

// A narrow screen shows only the start of the first item, so it always needs the button.
function showToggle(total, hidesMore) {
    const button = byId("all-problems");
    button.hidden = total === 0;
    button.classList.toggle("narrow-only", !hidesMore);
    button.setAttribute("aria-expanded", isExpanded);
    setText(button, isExpanded ? "Show less" : total > 1 ? `Show all ${count(total)}` : "Details");
}

// Returns the summary.
export function showProblems(data) {
    const node = data.problems, faults = mergedFaults(node, data.failures), ofHosts = hostProblems(data);
    const countOf = (list, level) => list.filter(({severity}) => severity === level).length;
    const [critical, warning, notice] = SEVERITIES.map(level => countOf(faults, level) + node[level] - countOf(node.problems, level));
    const restarts = node.problems.filter(({kind}) => kind === "backend_restarting");
    const [tone, summary] = overallState(critical, warning, restarts.length, new Set(ofHosts.map(({subject}) => subject)).size);
    const isUrgent = fault => fault.severity !== "notice" || fault.problems.some(problem => ofHosts.includes(problem) || restarts.includes(problem));
    const urgent = faults.filter(isUrgent), total = critical + warning + notice;
    const items = [...urgent, ...faults.filter(fault => !isUrgent(fault))].map(fault => ({...fault, ...partsOf(fault, data.info.node)}));
    const shown = Math.min(SHOWN, urgent.length || SHOWN);
    showBanner(tone, summary, items.length > 0 && html("ul", {}, items.slice(0, isExpanded ? undefined : shown).map(item),
        isExpanded && total > items.length && html("li", {}, `and ${count(total - items.length)} more`)));
    showToggle(total, total > shown || items.some(({others}) => others.length > 0));
    return summary;
}

export function showFailure(text) {
    showBanner("bad", "No response from this node", html("p", {}, text));
    showToggle(0, false);
}

// The path from the virtual IPs (VIPs) to the servers. CSS lays the boxes out in tiers, and drawLinks()
// then connects them. A box lists the boxes that it leads to in `to`. A narrow screen has no room for
// lines, so there a listener names its hosts, and a host its backends. A backend that is named after its
// site has no box: the host shows its servers.

import {card, html, svg, update, viewUrl} from "./dom.js";
import {count, joined, plural} from "./format.js";
import {ratedHosts} from "./hosts.js";
import {untangle} from "./layout.js";
import {writtenName} from "./names.js";
import {backendState, failureTone, isUp, memberTone, protocolOf, serverLabel, serviceTone, toneOf, worstFirst} from "./status.js";

const BOXES_MAX = 7, CHIPS_MAX = 6, TARGETS_MAX = 2;

function chips(items) {
    const hidden = items.length - CHIPS_MAX;
    return html("span", {class: "chips"},
        worstFirst(items, item => item.tone).slice(0, CHIPS_MAX).map(({text, tone}) => html("span", {class: `pill ${tone}`}, text)),
        hidden > 0 && html("span", {class: "pill plain"}, `+${count(hidden)}`));
}

function vipBoxes({vips}) {
    return vips.map(vip => ({id: `vip ${vip.address}`, name: vip.address, tone: vip.owner ? "good" : "bad",
        detail: vip.owner ? `on ${vip.owner}` : "no owner", to: vip.owner ? [`node ${vip.owner}`] : []}));
}

// Returns the balancers, and this node separately if it is not one of them. Balancers with this
// node's configuration have its listeners.
function nodeBoxes(cluster, listeners) {
    const box = (member, to) => ({id: `node ${member.name}`, name: member.name, tone: memberTone(member), to,
        detail: joined(member.name === cluster.node && "this node", member.state)});
    const self = cluster.members.find(member => member.name === cluster.node) || {name: cluster.node, state: "alive"};
    const own = box(self, listeners.map(listener => listener.id)), isBalancer = self.role === "balancer";
    const targets = member => !isBalancer ? [own.id] : member.config_digest === self.config_digest ? own.to : [];
    const balancers = cluster.members.filter(member => member.role === "balancer").map(member =>
        member === self ? own : box(member, member.state === "alive" ? targets(member) : []));
    return [balancers, isBalancer ? [] : [own]];
}

const hostId = host => `host ${host.key}`;
const listed = (names, word) => names.length > TARGETS_MAX ? plural(names.length, word) : names.map(writtenName).join(", ");

function listenerBoxes({stat, routes}, hosts) {
    return stat.listeners.map(listener => {
        const isOwn = route => route.listener === listener.pxname;
        const own = routes.filter(isOwn), targets = hosts.filter(host => host.routes.some(isOwn));
        return {id: `listener ${listener.pxname}`, name: listener.pxname, tone: toneOf(listener),
            detail: joined(listener.status !== "OPEN" && listener.status, own.length > 0 && protocolOf(own[0]),
                plural(own.length, "route").replace(" ", "\u00a0")),
            url: viewUrl("routes", listener.pxname), to: targets.map(hostId), targets: listed(targets.map(host => host.name), "host")};
    });
}

const serverChip = server =>
    ({text: isUp(server) && !server.outlier ? server.svname : `${server.svname} ${serverLabel(server)}`, tone: toneOf(server)});

// In a cluster, a host has a chip for each node with a route.
function hostBox(host) {
    const search = host.key === host.name ? host.name : host.routes[0].listener;
    const backends = host.backends.filter(name => !host.own.some(row => row.pxname === name));
    return {id: hostId(host), name: writtenName(host.name), tone: host.tone, detail: host.detail, isFilled: true,
        url: host.failures.length > 0 ? viewUrl("failures", search.replace("*", "")) : viewUrl("routes", search),
        to: backends.map(name => `backend ${name}`), targets: listed(backends, "backend"), own: host.own,
        chips: host.nodes.map(node => ({text: joined(node.node, node.reason),
            tone: host.tone === "plain" || host.failures.some(failure => failure.node === node.node) || host.badCertificates.includes(node.node)
                ? host.tone : serviceTone(node)}))};
}

function backendBoxes({stat, responses}, hosts) {
    const inHosts = new Set(hosts.flatMap(host => host.own));
    const rows = new Map(responses.filter(row => row.server === null).map(row => [row.backend, row]));
    return stat.backends.filter(backend => !inHosts.has(backend)).map(backend => {
        const [state, health] = backendState(backend), row = rows.get(backend.pxname), isFailing = row && failureTone(row) === "bad";
        return {id: `backend ${backend.pxname}`, name: writtenName(backend.pxname), tone: isFailing ? "bad" : health, to: [],
            detail: joined(state, isFailing && `${count(row.failed)} of ${count(row.finished)} failed`), url: viewUrl("servers", backend.pxname),
            chips: backend.servers.map(serverChip)};
    });
}

// Keeps this node and the worst boxes of a long tier, and merges the others. Among equals, it prefers those that
// the previous tier shows a line to. `aliases` maps the merged IDs to their box.
function shorten({title, boxes, url}, self, previous, aliases) {
    if (boxes.length <= BOXES_MAX)
        return boxes;
    const wanted = new Set(previous.filter(box => !box.isMerged).flatMap(box => box.to));
    const sorted = worstFirst([...boxes].sort((a, b) => wanted.has(b.id) - wanted.has(a.id)), box => box.id === self ? "bad" : box.tone);
    const rest = sorted.slice(BOXES_MAX - 1), id = `more ${title}`;
    const unhealthy = rest.filter(box => box.tone === "bad" || box.tone === "warn").length;
    rest.forEach(box => aliases.set(box.id, id));
    return [...sorted.slice(0, BOXES_MAX - 1), {id, url, isMerged: true, name: `${count(rest.length)} more`, to: rest.flatMap(box => box.to),
        tone: unhealthy ? rest[0].tone : "plain", detail: unhealthy ? `${count(unhealthy)} with problems` : ""}];
}

// Returns the path or condition that leads to one of a host's own backends.
function ownPath({pxname}) {
    const path = writtenName(pxname) !== pxname && writtenName(pxname).replace(/^[^/ ]*/, "").trim();
    return path && html("small", {}, path);
}

function boxElement(box) {
    return html("li", {"class": `box edge-${box.tone}${box.isFilled ? " filled" : ""}`, "data-key": box.id, "data-to": JSON.stringify(box.to)},
        html(box.url ? "a" : "b", {href: box.url}, box.name), " ", html("small", {}, box.detail),
        box.chips && box.chips.length > 0 && chips(box.chips),
        (box.own || []).filter(row => row.servers.length > 0).map(row =>
            html("a", {class: "servers", href: viewUrl("servers", `${row.pxname}/`)}, ownPath(row), "→", chips(row.servers.map(serverChip)))),
        box.targets && html("small", {class: "targets"}, `→ ${box.targets}`));
}

export function topologyCard(data) {
    const hosts = ratedHosts(data), listeners = listenerBoxes(data, hosts), aliases = new Map(), shown = [];
    const [balancers, self] = nodeBoxes(data.cluster, listeners);
    const tiers = [
        {title: "Virtual IPs", boxes: vipBoxes(data.cluster)},
        {title: data.cluster.cluster === null ? "Node" : "Balancers", boxes: balancers},
        {title: "Node", boxes: self},
        {title: "Listeners", boxes: listeners, url: viewUrl("routes")},
        {title: "Hosts", boxes: hosts.map(hostBox), url: viewUrl("routes"), wide: true},
        {title: "Backends", boxes: backendBoxes(data, hosts), url: viewUrl("servers"), wide: true},
    ].filter(tier => tier.boxes.length > 0);
    tiers.forEach(tier => shown.push(shorten(tier, `node ${data.cluster.node}`, shown.at(-1) || [], aliases)));
    const ordered = untangle(shown.map(boxes => boxes.map(box => ({...box, to: [...new Set(box.to.map(id => aliases.get(id) || id))]}))));
    return card("Topology", "", html("div", {id: "topology"}, svg("svg", {"aria-hidden": "true"}),
        tiers.map(({title, wide}, i) => html("div", {class: wide ? "tier wide" : "tier"},
            html("h3", {}, title), html("ul", {}, ordered[i].map(boxElement))))));
}

function curve(from, to, origin) {
    const anchor = (element, side) => {
        const box = element.getBoundingClientRect();
        return [box[side] - origin.left, box.top + box.height / 2 - origin.top];
    };
    const [x1, y1] = anchor(from, "right"), [x2, y2] = anchor(to, "left"), x = (x1 + x2) / 2;
    return `M${x1} ${y1}C${x} ${y1} ${x} ${y2} ${x2} ${y2}`;
}

export function drawLinks(root) {
    const boxes = new Map([...root.querySelectorAll(".box")].map(box => [box.dataset.key, box]));
    const origin = root.getBoundingClientRect();
    update(root.querySelector("svg"), [...boxes.values()].flatMap(from =>
        JSON.parse(from.dataset.to).map(id => boxes.get(id)).filter(Boolean).map(to => svg("path", {
            class: to.classList.contains("edge-bad") ? "broken" : undefined,
            d: curve(from, to, origin),
        }))));
}

// The path from the virtual IPs (VIPs) to the services. CSS lays the boxes out in tiers, and drawLinks()
// then connects them. A box lists the boxes that it leads to in `to`. A narrow screen has no room for
// lines, so there a listener names its backends.

import {card, html, svg, update, viewUrl} from "./dom.js";
import {count, joined, plural} from "./format.js";
import {backendState, isUp, memberTone, protocolOf, serviceTone, toneOf, worstFirst} from "./status.js";

const BOXES_MAX = 7, CHIPS_MAX = 6;

const hostOf = address => (address || "").replace(/:\d+$/, "");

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

function listenerBoxes(stat, routes) {
    return stat.listeners.map(listener => {
        const own = routes.filter(route => route.listener === listener.pxname);
        const backends = [...new Set(own.flatMap(route => route.backends))];
        return {id: `listener ${listener.pxname}`, name: listener.pxname, tone: toneOf(listener),
            detail: joined(listener.status !== "OPEN" && listener.status, own.length > 0 && protocolOf(own[0]),
                plural(own.length, "route").replace(" ", "\u00a0")),
            url: viewUrl("routes", listener.pxname), to: backends.map(name => `backend ${name}`),
            targets: backends.length > CHIPS_MAX ? plural(backends.length, "backend") : backends.join(", ")};
    });
}

// A backend leads to the hosts of the members among its servers, and to those that it serves itself.
function backendBoxes({stat, cluster}, hosts) {
    const addresses = new Map(cluster.members.map(member => [member.name, hostOf(member.address)]));
    return stat.backends.map(backend => {
        const [detail, tone] = backendState(backend), servers = new Set(backend.servers.map(server => hostOf(server.addr)));
        const leadsTo = ({node, target}) => node === cluster.node ? target.startsWith(`${backend.pxname}/`) : servers.has(addresses.get(node));
        return {id: `backend ${backend.pxname}`, name: backend.pxname, tone, detail, url: viewUrl("servers", backend.pxname),
            to: hosts.filter(host => host.nodes.some(leadsTo)).map(host => host.id),
            chips: backend.servers.map(server =>
                ({text: isUp(server) ? server.svname : `${server.svname} ${server.status}`, tone: toneOf(server)}))};
    });
}

// Returns the named hosts of a cluster. Each has a chip for each node with a route.
function hostBoxes({cluster, services}) {
    const hosts = cluster.members.length > 1 ? services.hosts.filter(({host}) => host !== "*") : [];
    return hosts.map(({host, nodes}) => {
        const up = nodes.filter(node => node.state === "serving").length;
        return {id: `host ${host}`, name: host, nodes, to: [], url: viewUrl("routes", host), detail: `${up} of ${nodes.length} serving`,
            tone: up === nodes.length ? "good" : up > 0 ? "warn" : "bad",
            chips: nodes.map(node => ({text: joined(node.node, node.reason), tone: serviceTone(node)}))};
    });
}

// Keeps this node and the worst boxes of a long tier, and merges the others. `aliases` maps their IDs to the merged box.
function shorten({title, boxes, url}, self, aliases) {
    if (boxes.length <= BOXES_MAX)
        return boxes;
    const sorted = worstFirst(boxes, box => box.id === self ? "bad" : box.tone), rest = sorted.slice(BOXES_MAX - 1);
    const unhealthy = rest.filter(box => box.tone === "bad" || box.tone === "warn").length, id = `more ${title}`;
    rest.forEach(box => aliases.set(box.id, id));
    return [...sorted.slice(0, BOXES_MAX - 1), {id, url, name: `${count(rest.length)} more`, to: rest.flatMap(box => box.to),
        tone: unhealthy ? rest[0].tone : "plain", detail: unhealthy ? `${count(unhealthy)} with problems` : ""}];
}

function boxElement(box, aliases) {
    const to = new Set(box.to.map(id => aliases.get(id) || id));
    return html("li", {"class": `box edge-${box.tone}`, "data-key": box.id, "data-to": JSON.stringify([...to])},
        html(box.url ? "a" : "b", {href: box.url}, box.name), " ", html("small", {}, box.detail), box.chips && chips(box.chips),
        box.targets && html("small", {class: "targets"}, `→ ${box.targets}`));
}

export function topologyCard(data) {
    const hosts = hostBoxes(data), listeners = listenerBoxes(data.stat, data.routes), aliases = new Map();
    const [balancers, self] = nodeBoxes(data.cluster, listeners);
    const tiers = [
        {title: "Virtual IPs", boxes: vipBoxes(data.cluster)},
        {title: data.cluster.cluster === null ? "Node" : "Balancers", boxes: balancers},
        {title: "Node", boxes: self},
        {title: "Listeners", boxes: listeners, url: viewUrl("routes")},
        {title: "Backends", boxes: backendBoxes(data, hosts), url: viewUrl("servers"), wide: true},
        {title: "Hosts", boxes: hosts, url: viewUrl("routes"), wide: true},
    ].filter(tier => tier.boxes.length > 0).map(tier => ({...tier, boxes: shorten(tier, `node ${data.cluster.node}`, aliases)}));
    return card("Topology", "", html("div", {id: "topology"}, svg("svg", {"aria-hidden": "true"}),
        tiers.map(({title, boxes, wide}) => html("div", {class: wide ? "tier wide" : "tier"},
            html("h3", {}, title), html("ul", {}, boxes.map(box => boxElement(box, aliases)))))));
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

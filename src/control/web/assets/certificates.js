// The Certificates tab.

import {clock, joined, plural} from "./format.js";
import {nodesBehind} from "./hosts.js";
import {worstFirst} from "./status.js";
import {table} from "./table.js";

function validity({acme, trouble, not_after: end}) {
    const days = Math.floor((new Date(end) - Date.now()) / 86400000);
    if (acme && !acme.issued)
        return ["not issued", acme.state === "failing" ? "bad" : "warn"];
    if (days < 0)
        return ["expired", "bad"];
    return [`${plural(days, "day")} left`, trouble || acme && acme.state === "failing" ? "warn" : "good"];
}

const renewal = ({acme}) => !acme ? "from file" : joined(`ACME ${acme.state}${acme.node ? ` on ${acme.node}` : ""}`, acme.step,
    acme.next_renewal && `next ${acme.state === "valid" ? "renewal" : "attempt"} ${clock(acme.next_renewal)}`);
const renewalDetail = ({acme, file}) => !acme ? file : joined(acme.failures > 0 && plural(acme.failures, "failure"),
    acme.last_error && `last error: ${acme.last_error}`, acme.storage_error && `cannot be saved: ${acme.storage_error}`);

// A node's report is missing if the node is dead, or if the report has not arrived yet.
function unreported(data) {
    const nodes = nodesBehind(data).filter(node => !data.certs.some(cert => (cert.nodes || []).includes(node)));
    return nodes.length > 0 ? `no report from ${nodes.join(", ")}` : "";
}

const whyEmpty = ({routes}) => routes.some(route => route.mode === "passthrough")
    ? "This node passes TLS through, and its servers have not reported their certificates." : "No listener terminates TLS on this node.";

const certificates = data => [table({title: "Certificates", note: unreported(data), empty: whyEmpty(data),
    rows: worstFirst([...data.certs].sort((a, b) => a.not_after.localeCompare(b.not_after)), cert => validity(cert)[1]),
    matches: (cert, word) => cert.names.includes(word.replace(/^[^.]+/, "*")),
    columns: [
        {label: "Names", class: "name wide", text: cert => cert.names.join(", ") || "no names"},
        {label: "Validity", pill: validity},
        {label: "Expires", text: cert => cert.acme && !cert.acme.issued ? "–" : clock(cert.not_after), small: cert => cert.trouble},
        {label: "Issuer", class: "long", text: cert => cert.issuer, small: cert => joined(cert.key_type, cert.ocsp && "OCSP stapled")},
        {label: "Listener", text: cert => cert.listener, small: cert => cert.nodes && `on ${cert.nodes.join(", ")}`},
        {label: "Renewal", class: "wide", text: renewal, small: renewalDetail},
    ]})];

export const certificatesView = {label: "Certificates", needs: ["certs"], render: certificates, search: "Search by name, issuer or state"};

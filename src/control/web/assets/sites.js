// Recognizes the backends that are named after their site, so that the views can show the servers instead.

// The default name of a route's backend is "[LISTENER:]HOST[PATH][-HASH]", with "_" for "*" and "/". A long one is cut before the hash.
export function isNamedAfter(backend, host) {
    const full = backend.replace(/^.*:/, "").toLowerCase(), name = full.replace(/-[0-9a-f]{8}$/, ""), own = host.replace("*", "_");
    return name === own || name.startsWith(`${own}_`) || name !== full && own.startsWith(name);
}

// Returns the names of the backends that only the site of that name uses.
export function siteBackends(routes) {
    const shared = new Set(routes.flatMap(({backends, hosts, inline_backend: isInline}) =>
        backends.filter(name => !hosts.some(host => isInline || isNamedAfter(name, host)))));
    return new Set(routes.flatMap(route => route.backends).filter(name => !shared.has(name)));
}

// Shortens an announced "BACKEND/SERVER ADDRESS" by the names that only repeat the host or the address.
export const shortTarget = (target, host) => target.replace(/^([^\s/]+)\//, (all, backend) => isNamedAfter(backend, host) ? "" : all)
    .replace(/(^|\/)(\S+) \2(?!\S)/, "$1$2");

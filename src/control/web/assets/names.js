// Shows hosts and paths in place of generated backend names and Punycode. Links and commands keep the real names.

let writtenNames = new Map();

export const pathOf = ({display_path: path, path_type: type}) =>
    type === "exact" ? `${path || "/"} (exact)` : path + (path && type === "prefix" ? "*" : "");

const routeTitle = route => `${route.display_hosts[0] || ""}${pathOf(route)}${route.match ? ` if ${route.match}` : ""}`.trim() || route.listener;

// A backend belongs to the first route that uses it. Equal titles get the listener, and then the line.
export function learnNames(routes) {
    const owners = new Map(routes.filter(route => route.inline_backend).reverse().map(route => [route.backends[0], route]));
    writtenNames = new Map([...owners].map(([name, route]) => [name, routeTitle(route)]));
    for (const suffix of [route => ` on ${route.listener}`, route => `, line ${route.line}`]) {
        const uses = new Map();
        writtenNames.forEach(title => uses.set(title, (uses.get(title) || 0) + 1));
        for (const [name, title] of writtenNames)
            if (uses.get(title) > 1 && title !== name)
                writtenNames.set(name, title + suffix(owners.get(name)));
    }
    for (const route of routes)
        route.hosts.forEach((host, i) => host !== route.display_hosts[i] && writtenNames.set(host, route.display_hosts[i]));
    return routes;
}

export const writtenName = name => writtenNames.get(name) || name;

// Takes "BACKEND" or "BACKEND/SERVER". After a path, a slash would make the server look like a part of it.
export const writtenServer = name => name.replace(/^([^/]+)(\/?)/, (all, backend, slash) =>
    writtenNames.has(backend) ? writtenName(backend) + (slash && " → ") : all);

// Replaces the names within a sentence.
export const writtenText = text => text.replace(/([\w*.:-]*\w)\/?/g, (all, name) =>
    writtenName(name) === name ? all : name.includes("xn--") ? writtenName(name) + all.slice(name.length) : writtenServer(all));

// Follows the URL fragment ("#VIEW?q=SEARCH"), and refreshes the data that the current view needs.

import {showAccount, startActions} from "./actions.js";
import {data, expire, load, timeOfData} from "./api.js";
import {setPointer} from "./charts.js";
import {byId, html, setText, update, viewUrl} from "./dom.js";
import {age, clock, duration, joined} from "./format.js";
import {collapseProblems, showFailure, showProblems, toggleProblems} from "./problems.js";
import {setSearch, showMore} from "./table.js";
import {drawLinks} from "./topology.js";
import {views} from "./views.js";

const PERIOD_MS = 2000;
const ALWAYS = ["info", "problems", "failures", "actions", "routes", "cluster", "services"];
let current, timer, lastRefresh = 0, lastFinished = 0, failure = null;

function renderHeader() {
    const {info} = data;
    const summary = showProblems(data);
    setText(byId("node"), info.node);
    setText(byId("about"), joined(`aegislb ${info["Build info"]}`, `up ${duration(Number(info.Uptime_sec))}`,
        `worker load ${100 - info.Idle_pct} %`));
    document.title = joined(summary !== "Healthy" && summary, info.node, "aegislb");
    showAccount();
}

function render() {
    const view = views.get(current), has = names => names.every(name => name in data);
    const isLoaded = has([...ALWAYS, ...view.needs]), time = isLoaded && timeOfData(["info", ...view.needs]);
    document.body.classList.toggle("stale", failure !== null);
    if (failure) {
        showFailure(`${time ? `The data below is from ${clock(time)}, ${age(time)} ago. ` : ""}Retrying (${failure.message}).`);
        document.title = "No response · aegislb";
    } else if (has(ALWAYS)) {
        renderHeader();
    }
    update(byId("view"), isLoaded ? view.render(data) : [html("p", {class: "muted"}, failure ? "This tab has no data yet." : "Loading…")]);
    if (byId("topology"))
        drawLinks(byId("topology"));
}

// A tab in the background loads only what its title shows. Only the latest call schedules the next.
// An earlier call still reports its result, or a user who keeps switching tabs would never see a timeout.
async function refresh() {
    const id = ++lastRefresh;
    const names = document.hidden ? ALWAYS : [...new Set([...ALWAYS, ...views.get(current).needs])];
    clearTimeout(timer);
    const error = await Promise.all(names.map(load)).then(() => null, reason => reason);
    if (id < lastFinished)
        return;
    lastFinished = id;
    failure = error;
    if (id === lastRefresh)
        timer = setTimeout(refresh, PERIOD_MS);
    render();
}

function navigate() {
    const [name, query] = location.hash.slice(1).split("?"), search = byId("search");
    current = views.has(name) ? name : "overview";
    search.hidden = !views.get(current).search;
    search.placeholder = views.get(current).search || "";
    search.value = search.hidden ? "" : new URLSearchParams(query).get("q") || "";
    setSearch(search.value);
    collapseProblems();
    update(byId("tabs"), [...views].map(([key, {label}]) =>
        html("a", {"href": viewUrl(key), "aria-current": key === current ? "page" : undefined}, label)));
    render();
    refresh();
}

byId("search").addEventListener("input", ({target}) => {
    setSearch(target.value);
    render();
    history.replaceState(null, "", viewUrl(current, target.value));
});
document.addEventListener("click", ({target}) => {
    if (target.id === "all-problems")
        toggleProblems();
    else if (target.dataset.more)
        showMore(target.dataset.more, Number(target.dataset.shown));
    else
        return;
    render();
});

let isOverGraph = false;
document.addEventListener("pointermove", ({target, clientX}) => {
    const box = current === "overview" && target.matches(".plot") && target.getBoundingClientRect();
    setPointer(box ? Math.min(1, (clientX - box.left) / box.width) : null);
    if (box || isOverGraph)
        render();
    isOverGraph = Boolean(box);
});
document.addEventListener("visibilitychange", refresh);
window.addEventListener("hashchange", navigate);
window.addEventListener("resize", render);
startActions(() => {
    expire();
    refresh();
});
navigate();

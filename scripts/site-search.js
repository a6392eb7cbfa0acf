// Makes the site's search list the manual for users before the pages about Chronik's development.
// The theme has no setting for that, so scripts/build-site puts this in front of its search worker.

// The theme has made each location a whole URL.
const DEVELOPMENT = /\/(docs\/(decisions|internals)\/|(ARCHITECTURE|CHANGELOG|CONTRIBUTING)\.html)/;
const LOAD_INDEX = 0;

// A result's id is its section's position in the index.
let isOfDevelopment = [];

self.addEventListener("message", ({data: message}) => {
    if (message.type !== LOAD_INDEX) return;
    isOfDevelopment = message.data.items.map((section) => DEVELOPMENT.test(section.location));
});

function guidesFirst(byRelevance) {
    return (a, b) => isOfDevelopment[a.id] - isOfDevelopment[b.id] || byRelevance(a, b);
}

// Users and ACLs.

import { get } from "./api.js";
import { badge, h, muted, notice, patch } from "./dom.js";
import { words } from "./format.js";
import { pagedTable, searchField, tabs } from "./lists.js";
import { href } from "./page.js";

/**
 * @typedef {{principal: string, allowed: boolean, operation: string, resource: string, name: string, prefixed: boolean,
 *   host: string}} ACL
 */

/** @param {import("./page.js").Page} page */
export function show(page) {
  const acls = page.get("tab") === "rights";
  const list = h("div", "card");
  page.show(
    { title: "Access" },
    tabs(page, [
      ["", "Users"],
      ["rights", "ACLs"],
    ]),
    h("div", "filters", searchField(page, acls ? "Search ACLs" : "Search users")),
    list,
  );
  page.load(
    ["q", "skip"],
    async (signal) => {
      const found = await get(acls ? "rights" : "users", page.pick("q", "skip"), signal);
      patch(list, acls ? aclTable(page, found) : userTable(page, found));
    },
    5000,
  );
}

/** @param {import("./page.js").Page} page @param {import("./api.js").List<{name: string, logins: string[]}>} found */
const userTable = (page, found) =>
  pagedTable(
    page,
    {
      label: "Users",
      key: (u) => u.name,
      open: (u) => href("access", undefined, { tab: "rights", q: `User:${u.name}` }),
      empty: page.get("q") ? "No user matches." : "No users are defined with --user or SCRAM.",
      columns: [
        { head: "Name", look: "wrap", cell: (u) => u.name },
        { head: "Credentials", cell: (u) => u.logins.map((kind) => badge(kind)) },
      ],
    },
    found,
  );

/** @param {import("./page.js").Page} page @param {import("./api.js").List<ACL> & {obeyed: boolean}} found */
const aclTable = (page, found) => [
  !found.obeyed && notice("No authorizer is enabled, so ACLs are not enforced.", "warn"),
  ...pagedTable(
    page,
    {
      label: "ACLs",
      key: (r) => JSON.stringify(r),
      empty: page.get("q") ? "No ACL matches." : "There are no ACLs.",
      columns: [
        { head: "Principal", look: "wrap", cell: (r) => h("span", "name", r.principal) },
        {
          head: "Permission",
          look: "wrap",
          cell: (r) => [r.allowed ? badge("Allow", "good") : badge("Deny", "bad"), words(r.operation)],
        },
        {
          head: "Resource",
          look: "wrap",
          cell: (r) => [
            muted(`${words(r.resource)} ${r.prefixed ? "with prefix " : ""}`),
            r.resource !== "CLUSTER" && r.name,
          ],
        },
        { head: "Host", look: "m minor", cell: (r) => (r.host === "*" ? muted("any") : r.host) },
      ],
    },
    found,
  ),
];

// The application's HTTP mocks don't see the package's calls.
import assert from "node:assert/strict";
import { test } from "node:test";
import nock from "nock";
import { startKbroker } from "kbroker";

nock.disableNetConnect();

test("calls work while nock rejects all requests", async () => {
  await using kafka = await startKbroker();
  await assert.rejects(fetch(kafka.url));
  await using cluster = await kafka.cluster();
  await cluster.produce("orders", "größe");
  assert.equal((await cluster.records("orders", 1))[0].text, "größe");
});

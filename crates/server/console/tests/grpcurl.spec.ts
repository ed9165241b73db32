import { execFile } from "node:child_process";
import { promisify } from "node:util";

import { expect, test } from "./fixtures";

const GRPCURL = process.env["ALLUVIUM_TEST_GRPCURL"] ?? "grpcurl";

test("grpcurl finds and calls every service through reflection", async ({ cluster }) => {
  await cluster.start(1);
  const address = new URL(cluster.node(1).listening).host;
  const grpcurl = async (request: object, ...words: string[]): Promise<string> => {
    const args = ["-plaintext", "-d", JSON.stringify(request), address, ...words];
    return (await promisify(execFile)(GRPCURL, args)).stdout;
  };
  expect((await grpcurl({}, "list")).trim().split("\n")).toEqual([
    "alluvium.v1.Admin",
    "alluvium.v1.Lake",
    "arrow.flight.protocol.FlightService",
    "grpc.health.v1.Health",
    "grpc.reflection.v1.ServerReflection",
    "grpc.reflection.v1alpha.ServerReflection",
  ]);
  expect(await grpcurl({}, "grpc.health.v1.Health/Check")).toContain("SERVING");
  expect(await grpcurl({}, "alluvium.v1.Lake/Status")).toContain("healthy");
  expect(await grpcurl({ sql: "SELECT 6 * 7" }, "alluvium.v1.Admin/RunSql")).toContain('"text": "42"');
  expect(await grpcurl({}, "arrow.flight.protocol.FlightService/ListActions")).toContain("CreatePreparedStatement");
  // The details of an error are decoded too.
  await expect(grpcurl({ name: "t" }, "alluvium.v1.Admin/DescribeTable")).rejects.toThrow(/"reason": "NOT_FOUND"/);
});

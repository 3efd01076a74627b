// Builds the binary for a package that is installed from a clone or a git URL. Released packages depend on one
// package for each platform instead.
import { execFileSync } from "node:child_process";
import { join, sep } from "node:path";

const own = join(__dirname, "..");
try {
  execFileSync("go", ["build", "-trimpath", "-ldflags=-s -w", "-o", join(own, "bin") + sep, "./cmd/kbroker"], {
    cwd: join(own, "..", ".."),
    env: { ...process.env, CGO_ENABLED: "0" },
    stdio: "inherit",
  });
} catch (cause) {
  throw new Error("installing kbroker from source requires Go and a full clone of its repository", { cause });
}

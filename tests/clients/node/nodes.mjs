// Real nodes on loopback for one test program, and the packed client installed in a folder outside of the checkout.
//
// Environment: FLOTILLAD, FLOTILLA: the programs. Whatever ends this process ends the nodes.
import { execFileSync, spawn } from "node:child_process";
import { closeSync, existsSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";

const PACKAGE = fileURLToPath(new URL("../../../client/node/", import.meta.url));

export const folder = mkdtempSync(join(tmpdir(), "flotilla_node_"));
const running = new Set();
process.on("exit", () => rmSync(folder, { recursive: true, force: true }));
export async function stopAll() {
  for (const child of running) child.kill("SIGKILL");
  await Promise.all([...running].map((child) => child.ended));
}

function program(variable) {
  const path = process.env[variable];
  if (!path) throw new Error(`${variable} has to be the path of the program`);
  return path;
}
export const flotilla = (...args) => execFileSync(program("FLOTILLA"), args, { stdio: "pipe" });

/** A child process that ends with this one, whatever ends it. */
export function start(command, args, options = {}) {
  const child = spawn("setpriv", ["--pdeathsig", "KILL", command, ...args], options);
  running.add(child);
  child.ended = new Promise((resolve) => child.on("close", (code, signal) => (running.delete(child), resolve(code ?? signal))));
  return child;
}

export async function until(what, holds, timeoutMs = 30_000) {
  for (const end = Date.now() + timeoutMs; Date.now() < end; await sleep(20)) {
    const found = await holds();
    if (found) return found;
  }
  throw new Error(`after ${timeoutMs} ms still not so: ${what}`);
}

const givenPorts = new Set();

// Below the range out of which the kernel gives ports to whoever asks for any.
async function freePort() {
  for (;;) {
    const port = 10_000 + Math.floor(Math.random() * 22_000);
    if (givenPorts.has(port)) continue;
    givenPorts.add(port);
    const server = createServer();
    const free = await new Promise((resolve) => server.once("error", () => resolve(false)).listen(port, "127.0.0.1", () => resolve(true)));
    if (!free) continue;
    await new Promise((resolve) => server.close(resolve));
    return port;
  }
}

/** Nothing listens there. */
export const unusedAddress = async () => `127.0.0.1:${await freePort()}`;

class Node {
  constructor(name, address, config) {
    Object.assign(this, { address, config, log: join(folder, `${name}.log`) });
  }
  start() {
    const log = openSync(this.log, "a");
    this.process = start(program("FLOTILLAD"), ["--config", this.config], { stdio: ["ignore", log, log] });
    closeSync(log);
  }
  async kill() {
    this.process.kill("SIGKILL");
    await this.process.ended;
  }
}

/** Started, not yet one cluster. `settings`: lines of the configuration. `advertise`: the address that they give to clients. */
export async function startNodes(count, settings = "", advertise = undefined) {
  const nodes = [];
  const ports = [];
  while (ports.length < 2 * count) ports.push(await freePort());
  const seeds = ports.slice(count).map((port) => `127.0.0.1:${port}`);
  for (let i = 0; i < count; ++i) {
    const name = `node-${ports[i]}`;
    mkdirSync(join(folder, name));
    const config = join(folder, `${name}.yaml`);
    writeFileSync(
      config,
      `node: { name: ${name}, data_dir: ${join(folder, name)} }
cluster: { name: test, seeds: [${seeds.join(", ")}] }
listen: { client: "127.0.0.1:${ports[i]}", peer: "${seeds[i]}", http: ""${advertise ? `, advertise_client: "${advertise}"` : ""} }
${settings}`,
    );
    nodes.push(new Node(name, `127.0.0.1:${ports[i]}`, config));
    nodes[i].start();
  }
  return nodes;
}

/** What a user does: npm pack, and npm install of the tarball somewhere else. */
export function install() {
  const npm = (args, cwd) => execFileSync("npm", [...args, "--no-audit", "--no-fund"], { cwd, encoding: "utf8", stdio: "pipe" });
  if (!existsSync(join(PACKAGE, "node_modules"))) npm(["install"], PACKAGE);
  const [{ filename, files }] = JSON.parse(readPacked(npm(["pack", "--json", "--pack-destination", folder], PACKAGE)));
  writeFileSync(join(folder, "package.json"), "{}");
  npm(["install", "--prefer-offline", "--ignore-scripts", join(folder, filename)], folder);
  return { files: files.map((file) => file.path), client: createRequire(join(folder, "x.js"))("flotilla-client") };
}
// What the package's own script says comes before.
const readPacked = (output) => output.slice(output.search(/^\[/m));

export const tsc = (...args) => execFileSync(join(PACKAGE, "node_modules", ".bin", "tsc"), args, { cwd: folder, encoding: "utf8" });
export const read = (path) => readFileSync(path, "utf8");

// For `node --require`. Alto and Subsquid listen on all interfaces, and have no option against that.
const net = require("node:net");

const listen = net.Server.prototype.listen;
net.Server.prototype.listen = function listenOnLoopback(...args) {
  const port = typeof args[0] === "object" ? args[0].port : args[0];
  const callback = args.find((argument) => typeof argument === "function");
  return listen.call(this, Number(port), "127.0.0.1", callback);
};

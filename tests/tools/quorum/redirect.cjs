// The clients' tests connect to fixed ports. This sends them to the gateways, which listen on free ones.
const net = require("node:net");

const ports = JSON.parse(process.env.REDIRECTED_PORTS);
const { connect } = net.Socket.prototype;

net.Socket.prototype.connect = function (...args) {
  // `net.connect` passes its arguments as one array.
  const [options] = args.flat();
  if (options.port in ports) Object.assign(options, { host: "127.0.0.1", port: ports[options.port] });
  return connect.apply(this, args);
};

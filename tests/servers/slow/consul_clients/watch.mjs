// Follows a service with the npm package `consul`, and prints its addresses.
import Consul from 'consul';

const [host, port] = process.argv[3].split(':');
const consul = new Consul({host, port: Number(port)});
const watch = consul.watch({method: consul.health.service, options: {service: process.argv[2], passing: true}});
watch.on('change', entries => console.log(`ready: ${entries.map(e => `${e.Service.Address}:${e.Service.Port}`).sort().join(' ')}`));
watch.on('error', error => console.log(`error: ${error.message}`));

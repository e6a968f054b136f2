// Follows a service with com.orbitz.consul:consul-client, and prints its addresses.
import com.google.common.net.HostAndPort;
import com.orbitz.consul.Consul;
import com.orbitz.consul.cache.ServiceHealthCache;
import com.orbitz.consul.option.QueryOptions;
import java.util.stream.Collectors;

class Watch {
    public static void main(String[] arguments) throws Exception {
        Consul consul = Consul.builder().withHostAndPort(HostAndPort.fromString(arguments[1])).build();
        ServiceHealthCache cache = ServiceHealthCache.newCache(consul.healthClient(), arguments[0], true, 9, QueryOptions.BLANK);
        cache.addListener(entries -> System.out.println("ready: " + entries.values().stream()
            .map(entry -> entry.getService().getAddress() + ":" + entry.getService().getPort()).sorted().collect(Collectors.joining(" "))));
        cache.start();
        Thread.sleep(Long.MAX_VALUE);
    }
}

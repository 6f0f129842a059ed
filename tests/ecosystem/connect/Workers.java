import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse;
import java.net.http.HttpResponse.BodyHandlers;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.connect.cli.ConnectDistributed;

/**
 * A cluster of two Connect workers in one process: WORKER SINK SOURCE, all files of settings.
 *
 * <p>What they know is in the broker's topics. Each is given one of the connectors, as a user would.
 */
public final class Workers {
    private static final int CONFLICT = 409;

    public static void main(String[] words) throws Exception {
        // Their threads keep the program running.
        URI first = start(words[0]);
        URI second = start(words[0]);
        // Who answers this is in the group, so nothing is moved to it once there are lines.
        give(second, words[1]);
        give(first, words[2]);
    }

    private static URI start(String settings) throws IOException {
        var worker = new ConnectDistributed().startConnect(Utils.propsToStringMap(
                Utils.loadProps(settings)));
        return worker.rest().advertisedUrl();
    }

    private static void give(URI worker, String settings) throws Exception {
        var connector = Utils.propsToStringMap(Utils.loadProps(settings));
        URI place = worker.resolve("/connectors/" + connector.get("name") + "/config");
        HttpRequest request = HttpRequest.newBuilder(place)
                .header("Content-Type", "application/json")
                .PUT(BodyPublishers.ofString(new ObjectMapper().writeValueAsString(connector)))
                .build();
        HttpResponse<String> answer;
        HttpClient client = HttpClient.newHttpClient();
        do {
            Thread.sleep(100);
            answer = client.send(request, BodyHandlers.ofString());
            System.out.println(place + ": " + answer.statusCode() + " " + answer.body());
            // While members come and go there is nobody to take it.
        } while (answer.statusCode() == CONFLICT);
        if (answer.statusCode() >= 300) {
            System.exit(1);
        }
    }
}

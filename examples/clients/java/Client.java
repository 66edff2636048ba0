// Publishes one message and receives it.
//
//   mvn dependency:copy-dependencies
//   mqctl connect prodmq -- java -cp 'target/dependency/*' Client.java

import static java.nio.charset.StandardCharsets.UTF_8;

import com.rabbitmq.client.ConnectionFactory;
import java.util.concurrent.CompletableFuture;
import javax.net.ssl.SSLContext;

public class Client {
    public static void main(String[] args) throws Exception {
        var url = System.getenv("AMQP_URL");
        var factory = new ConnectionFactory();
        if (url.startsWith("amqps:")) {
            // Without this, the library accepts every certificate.
            factory.useSslProtocol(SSLContext.getDefault());
            factory.enableHostnameVerification();
        }
        factory.setUri(url);
        try (var connection = factory.newConnection()) {
            var channel = connection.createChannel();
            // The broker names this queue, and deletes it when the client disconnects.
            var queue = channel.queueDeclare().getQueue();
            channel.basicPublish("", queue, null, "hello from java".getBytes(UTF_8));
            var body = new CompletableFuture<byte[]>();
            channel.basicConsume(queue, true, (tag, message) -> body.complete(message.getBody()), tag -> {});
            System.out.println("received: " + new String(body.get(), UTF_8));
        }
    }
}

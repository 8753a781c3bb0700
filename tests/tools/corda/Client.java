import java.io.*;
import java.net.URI;
import java.net.http.*;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.nio.file.*;
import java.security.*;
import java.security.cert.CertificateFactory;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.*;
import javax.net.ssl.*;
import org.apache.avro.*;
import org.apache.avro.generic.*;
import org.apache.avro.io.*;

/** Speaks to the uniqueness service as a flow worker does, with Apache Avro and Corda's schemas. */
final class Client {
    private final Map<String, Schema> schemas = new HashMap<>();
    private final HttpClient http = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
    private final String gateway;
    private final URI node;
    private final SSLContext tls = SSLContext.getInstance("TLS");

    Client(Path schemaFolder, String gateway, URI node, String identity, Path service) throws Exception {
        this.gateway = gateway;
        this.node = node;
        // A schema parses once the types that it names are known.
        var files = new ArrayDeque<>(List.of(schemaFolder.toFile().listFiles((folder, name) -> name.endsWith(".avsc"))));
        for (int attempts = files.size() * files.size(); !files.isEmpty(); attempts--) {
            var file = files.remove();
            var parser = new Schema.Parser().addTypes(schemas);
            try {
                parser.parse(file);
                schemas.putAll(parser.getTypes());
            } catch (SchemaParseException missing) {
                if (attempts == 0) throw missing;
                files.add(file);
            }
        }
        var certificates = CertificateFactory.getInstance("X.509");
        var pem = Files.readString(Path.of(identity + ".key")).replaceAll("-----.*-----", "");
        var key = KeyFactory.getInstance("EC").generatePrivate(new PKCS8EncodedKeySpec(Base64.getMimeDecoder().decode(pem)));
        var store = KeyStore.getInstance("PKCS12");
        store.load(null);
        var chain = new java.security.cert.Certificate[] {certificates.generateCertificate(new FileInputStream(identity + ".crt"))};
        store.setKeyEntry("actor", key, new char[0], chain);
        store.setCertificateEntry("service", certificates.generateCertificate(Files.newInputStream(service)));
        var keys = KeyManagerFactory.getInstance("SunX509");
        keys.init(store, new char[0]);
        var trust = TrustManagerFactory.getInstance("PKIX");
        trust.init(store);
        tls.init(keys.getKeyManagers(), trust.getTrustManagers(), null);
    }

    Schema schema(String name) {
        return schemas.values().stream().filter(schema -> schema.getName().equals(name)).findAny().orElseThrow();
    }

    /** A record with these values, in the order of its fields. */
    GenericRecord record(String name, Object... values) {
        var record = new GenericData.Record(schema(name));
        for (int field = 0; field < values.length; field++) record.put(field, values[field]);
        return record;
    }

    byte[] envelope(GenericRecord record) throws Exception {
        var magic = new GenericData.Fixed(schema("Magic"), "corda\1\0\0".getBytes());
        var fingerprint = new GenericData.Fixed(schema("Fingerprint"), SchemaNormalization.parsingFingerprint("SHA-256", record.getSchema()));
        return encode(record("AvroEnvelope", magic, fingerprint, 0, ByteBuffer.wrap(encode(record))));
    }

    HttpResponse<byte[]> post(byte[] body) throws Exception {
        var request = HttpRequest.newBuilder(URI.create(gateway + "/api/5.2/uniqueness-checker"));
        return http.send(request.POST(HttpRequest.BodyPublishers.ofByteArray(body)).build(), HttpResponse.BodyHandlers.ofByteArray());
    }

    /** The result of a request to the gateway. */
    GenericRecord send(GenericRecord request) throws Exception {
        var response = post(envelope(request));
        if (response.statusCode() != 200) throw new AssertionError(new String(response.body()));
        return result(request, response.body());
    }

    /** The results of requests that a node gets at once. It keeps their order, and usually executes them in one block. */
    List<GenericRecord> sendTogether(List<GenericRecord> requests) throws Exception {
        try (var socket = tls.getSocketFactory().createSocket(node.getHost(), node.getPort())) {
            var all = new ByteArrayOutputStream();
            for (var request : requests) {
                var body = envelope(request);
                all.write("POST /app/corda/uniqueness-checker HTTP/1.1\r\nhost: synod\r\ncontent-length: %d\r\n\r\n".formatted(body.length).getBytes());
                all.write(body);
            }
            socket.getOutputStream().write(all.toByteArray());
            var input = new BufferedInputStream(socket.getInputStream());
            var results = new ArrayList<GenericRecord>();
            for (var request : requests) {
                var head = "";
                while (!head.endsWith("\r\n\r\n")) head += (char) new DataInputStream(input).readByte();
                var body = input.readNBytes(Integer.parseInt(head.replaceAll("(?si).*content-length: (\\d+).*", "$1")));
                if (!head.startsWith("HTTP/1.1 200")) throw new AssertionError(new String(body, StandardCharsets.UTF_8));
                results.add(result(request, body));
            }
            return results;
        }
    }

    private GenericRecord result(GenericRecord request, byte[] body) throws Exception {
        var event = open("FlowEvent", body);
        var external = (GenericRecord) event.get("payload");
        var response = open("UniquenessCheckResponseAvro", bytes(external.get("payload")));
        var context = (GenericRecord) request.get("flowExternalEventContext");
        var expected = Arrays.asList(context.get("flowId"), context.get("requestId"), null, request.get("txId"));
        var found = Arrays.asList(event.get("flowId"), external.get("requestId"), external.get("error"), response.get("txId"));
        if (!found.toString().equals(expected.toString())) throw new AssertionError(found + " answers " + expected);
        return (GenericRecord) response.get("result");
    }

    /** The envelope must be exactly what Avro itself writes for its content. */
    private GenericRecord open(String name, byte[] envelope) throws Exception {
        var record = decode(name, bytes(decode("AvroEnvelope", envelope).get("payload")));
        if (!Arrays.equals(envelope(record), envelope)) throw new AssertionError("the envelope differs from that of " + record);
        return record;
    }

    private GenericRecord decode(String name, byte[] bytes) throws IOException {
        return new GenericDatumReader<GenericRecord>(schema(name)).read(null, DecoderFactory.get().binaryDecoder(bytes, null));
    }

    private static byte[] encode(GenericRecord record) throws IOException {
        var out = new ByteArrayOutputStream();
        new GenericDatumWriter<>(record.getSchema()).write(record, EncoderFactory.get().directBinaryEncoder(out, null));
        return out.toByteArray();
    }

    private static byte[] bytes(Object buffer) {
        return ((ByteBuffer) buffer).array();
    }
}

import java.net.URI;
import java.nio.file.Path;
import java.security.MessageDigest;
import java.util.*;
import java.util.stream.*;
import org.apache.avro.generic.*;

/**
 * Scenarios SCHEMAS GATEWAY NODE IDENTITY SERVICE: the cases that the titles of Corda's UniquenessCheckerImplTests list. The actor must
 * have the notaries London and Paris of the group g. Prints the ID of a notarised transaction last.
 */
final class Scenarios {
    static final String LONDON = "O=Notary, L=London, C=GB", PARIS = "O=Notary, L=Paris, C=FR";
    static final String SUCCESS = "Success", MALFORMED = "MalformedRequest";
    static final Random RANDOM = new Random();
    static Client client;
    static int passed;

    /** Whether the requests of a step arrive at once. */
    static boolean together;

    interface Scenario { void run() throws Exception; }

    /** A request, and the result that it must have. */
    static final class Tx {
        String notary = LONDON, id = "SHA-256:" + "%016X".formatted(RANDOM.nextLong()).repeat(4), expected = SUCCESS;
        List<String> inputs = List.of(), references = List.of(), named;
        int outputs;
        Long lower, upper = 7258118400000L;

        Tx spends(List<String> states) { inputs = states; return this; }
        Tx refers(List<String> states) { references = states; return this; }
        Tx creates(int count) { outputs = count; return this; }
        Tx at(String name) { notary = name; return this; }
        Tx called(String name) { id = name; return this; }
        Tx between(Long from, Long to) { lower = from; upper = to; return this; }
        Tx gets(String result) { expected = result; return this; }
        Tx gets(String result, List<String> states) { named = states; return gets(result); }
        List<String> created(int count) { return IntStream.range(0, count).mapToObj(index -> id + ":" + index).toList(); }

        GenericRecord avro(List<GenericRecord> properties) {
            var context = client.record("ExternalEventContext", "r", "f", client.record("KeyValuePairList", properties));
            var write = new GenericData.EnumSymbol(client.schema("UniquenessCheckType"), "WRITE");
            return client.record("UniquenessCheckRequestAvro", client.record("HoldingIdentity", notary, "g"), context, id,
                    "O=Alice, L=London, C=GB", inputs, references, outputs, lower, upper, write);
        }

        GenericRecord avro() {
            return avro(List.of(client.record("KeyValuePair", "corda.account", "alice"), client.record("KeyValuePair", "empty", null)));
        }
    }

    public static void main(String[] args) throws Exception {
        client = new Client(Path.of(args[0]), args[1], URI.create(args[2]), args[3], Path.of(args[4]));
        var vector = tx().called("SHA-256:" + "0".repeat(64)).spends(List.of("SHA-256:" + "1".repeat(64) + ":0")).creates(1);
        var envelope = client.envelope(vector.avro(List.of()));
        same(envelope.length, 262);
        same(HexFormat.of().formatHex(MessageDigest.getInstance("SHA-256").digest(envelope)), "bb4c1d5dec08ee5e86a8696b26223573edc402c3dd8e7b19b66d90328cb657d9");
        check(vector.gets("InputStateUnknown", vector.inputs), client.send(vector.avro(List.of())));

        malformedRequests();
        inputStates();
        referenceStates();
        outputStates();
        timeWindows();
        notaries();
        others();
        var last = tx();
        step(last);
        System.out.println(passed + " scenarios passed\n" + last.id);
    }

    static void malformedRequests() throws Exception {
        once("no upper bound", () -> {
            // The schema cannot express it. The bound takes 7 bytes, before the last one; byte 41 begins the size of the payload.
            var whole = client.envelope(tx().avro());
            var cut = Arrays.copyOf(whole, whole.length - 8);
            cut[41] -= 2 * 8;
            same(client.post(cut).statusCode(), 400);
        });
        once("negative outputs", () -> step(tx().creates(-1).gets(MALFORMED)));
    }

    static void inputStates() throws Exception {
        once("unknown input", () -> { var state = unknown(); step(tx().spends(state).gets("InputStateUnknown", state)); });
        once("one input", () -> step(tx().spends(issued(1))));
        once("several inputs", () -> step(tx().spends(issued(7))));
        bothWays("retried spend", () -> retry(tx().spends(issued(1))));
        bothWays("distinct inputs", () -> step(tx().spends(issued(1)), tx().spends(issued(1)), tx().spends(issued(1))));
        bothWays("many distinct inputs", () -> step(tx().spends(issued(7)), tx().spends(issued(3)), tx().spends(issued(1))));
        bothWays("double spend", () -> { var state = issued(1); step(tx().spends(state), tx().spends(state).gets("InputStateConflict", state)); });
        bothWays("double spend of several", () -> {
            List<String> shared = issued(2), spared = issued(1);
            step(tx().spends(both(issued(1), shared)), tx().spends(both(spared, shared)).gets("InputStateConflict", shared), tx().spends(spared));
        });
    }

    static void referenceStates() throws Exception {
        once("unknown reference", () -> { var state = unknown(); step(tx().refers(state).gets("ReferenceStateUnknown", state)); });
        once("one reference", () -> step(tx().refers(issued(1))));
        bothWays("retried reference", () -> retry(tx().refers(issued(1))));
        bothWays("shared reference", () -> { var state = issued(1); step(tx().refers(state), tx().refers(state)); });
        bothWays("distinct references", () -> step(tx().refers(issued(3)), tx().refers(issued(6))));
        once("input and reference", () -> step(tx().spends(issued(1)).refers(issued(1))));
        once("input twice", () -> { var state = issued(1); step(tx().spends(both(state, state)).gets(MALFORMED), tx().spends(state)); });
        once("reference twice", () -> { var state = issued(1); step(tx().refers(both(state, state)).gets(MALFORMED)); });
        once("input as reference", () -> { var state = issued(1); step(tx().spends(state).refers(state).gets(MALFORMED)); });
        once("spent reference", () -> { var state = spent(); step(tx().refers(state).gets("ReferenceStateConflict", state)); });
        once("replay after the reference is spent", () -> {
            var first = tx().refers(issued(1));
            var results = step(first, tx().spends(first.references), first);
            same(results.get(2), results.get(0));
        });
        bothWays("crossed references", () -> {
            List<String> one = issued(1), other = issued(1);
            step(tx().spends(one).refers(other), tx().spends(other).refers(one).gets("ReferenceStateConflict", one));
        });
    }

    static void outputStates() throws Exception {
        bothWays("retried issue", () -> {
            var issue = tx().creates(3);
            retry(issue);
            step(tx().spends(issue.created(3)), issue, tx().spends(issue.created(1)).gets("InputStateConflict", issue.created(1)));
        });
        once("many states", () -> {
            var issue = tx().creates(Short.MAX_VALUE);
            var beyond = List.of(issue.id + ":" + Short.MAX_VALUE);
            step(issue, tx().spends(issue.created(2048)), tx().spends(beyond).gets("InputStateUnknown", beyond));
        });
    }

    static void timeWindows() throws Exception {
        once("within the window", () -> step(tx().between(now() - 60_000, now() + 600_000)));
        once("retried after the window", () -> retryAfterBound(true, SUCCESS));
        once("before the window", () -> {
            var early = tx().between(now() + 600_000, now() + 700_000).gets("TimeWindowOutOfBounds");
            var result = step(early).get(0);
            same(List.of(result.get("timeWindowLowerBound"), result.get("timeWindowUpperBound")), List.of(early.lower, early.upper));
        });
        once("early, and retried within the window", () -> retryAfterBound(false, "TimeWindowOutOfBounds"));
        once("after the window", () -> step(late().gets("TimeWindowOutOfBounds")));
    }

    static void notaries() throws Exception {
        together = true;
        once("independent notaries", () -> { var first = late().gets("TimeWindowOutOfBounds"); step(first, tx().called(first.id).at(PARIS)); });
        once("one state at two notaries", () -> {
            var issue = tx().creates(1);
            step(issue, tx().called(issue.id).creates(1).at(PARIS), tx().spends(issue.created(1)), tx().spends(issue.created(1)).at(PARIS));
        });
        once("state of another notary", () -> { var state = issued(1); step(tx().spends(state).at(PARIS).gets("InputStateUnknown", state)); });
    }

    static void others() throws Exception {
        // HTTP carries one request at a time, so the empty list is the empty body.
        once("no request", () -> same(client.post(new byte[0]).statusCode(), 400));
        once("two algorithms", () -> {
            var one = tx().creates(1);
            var other = tx().called(one.id.replace("SHA-256", "SHA-512")).creates(1);
            step(one, tx().spends(other.created(1)).gets("InputStateUnknown", other.created(1)), other, tx().spends(one.created(1)), tx().spends(other.created(1)));
        });
        once("issue, then spend", () -> { var issue = tx().creates(1); step(issue, tx().spends(issue.created(1))); });
        once("spend, then issue", () -> { var issue = tx().creates(1); step(tx().spends(issue.created(1)).gets("InputStateUnknown", issue.created(1)), issue); });
        once("inputs fail first", () -> { var state = spent(); step(late().spends(state).refers(spent()).gets("InputStateConflict", state)); });
        once("references fail second", () -> { var state = spent(); step(late().spends(issued(1)).refers(state).gets("ReferenceStateConflict", state)); });
        once("results keep their order", () -> step(tx(), tx().creates(-1).gets(MALFORMED), tx()));
        once("everything at once", () -> {
            List<String> gone = spent(), contested = issued(2), absent = unknown();
            Tx good = tx().spends(issued(100)).refers(issued(20)), bad = tx().refers(both(issued(9), gone)).gets("ReferenceStateConflict", gone);
            var before = step(good, bad);
            var after = step(good, bad, tx().spends(contested), tx().spends(contested).gets("InputStateConflict", contested),
                    tx().refers(contested).gets("ReferenceStateConflict", contested), tx().spends(gone).refers(absent).gets("ReferenceStateUnknown", absent),
                    late().gets("TimeWindowOutOfBounds"), tx().spends(issued(3)));
            same(after.subList(0, 2), before);
        });
    }

    /** A transaction that was decided before a bound keeps its result. On a slow machine, the bound has to be later. */
    static void retryAfterBound(boolean isUpper, String expected) throws Exception {
        for (long margin = 500; ; margin *= 2) {
            long bound = now() + margin;
            var request = (isUpper ? tx().between(null, bound) : tx().between(bound, bound + 600_000)).gets(expected);
            var first = client.send(request.avro());
            if (now() >= bound - 100) continue;
            Thread.sleep(margin + 100);
            same(step(request).get(0), first);
            return;
        }
    }

    static void once(String name, Scenario scenario) throws Exception {
        System.out.println(name + (together ? ", at once" : ""));
        scenario.run();
        passed++;
    }

    static void bothWays(String name, Scenario scenario) throws Exception {
        for (var way : List.of(true, false)) {
            together = way;
            once(name, scenario);
        }
    }

    static List<GenericRecord> step(Tx... requests) throws Exception {
        var records = Stream.of(requests).map(Tx::avro).toList();
        var results = new ArrayList<GenericRecord>();
        if (together) results.addAll(client.sendTogether(records));
        else for (var record : records) results.add(client.send(record));
        for (int place = 0; place < requests.length; place++) check(requests[place], results.get(place));
        return results;
    }

    static void check(Tx request, GenericRecord result) {
        same(result.getSchema().getName(), "UniquenessCheckResult" + request.expected + "Avro");
        if (request.named != null) same(result.get(0).toString(), request.named.toString());
        if (request.expected.equals(SUCCESS)) same(Math.abs(now() - (long) result.get("commitTimestamp")) < 600_000, true);
    }

    static void retry(Tx request) throws Exception {
        var results = step(request, request);
        same(results.get(1), results.get(0));
    }

    static List<String> issued(int count) throws Exception {
        var issue = tx().creates(count);
        step(issue);
        return issue.created(count);
    }

    static List<String> spent() throws Exception {
        var state = issued(1);
        step(tx().spends(state));
        return state;
    }

    static void same(Object found, Object expected) {
        if (!found.equals(expected)) throw new AssertionError(found + " is not " + expected);
    }

    static Tx tx() { return new Tx(); }
    static Tx late() { return tx().between(null, now() - 60_000); }
    static List<String> unknown() { return tx().created(1); }
    static List<String> both(List<String> one, List<String> other) { return Stream.concat(one.stream(), other.stream()).toList(); }
    static long now() { return System.currentTimeMillis(); }
}

import java.util.BitSet;
import java.util.HashMap;
import java.util.Map;

/** The accounts of one pass over a topic. Each producer numbers its records in each partition. */
class Ledger {
    private final Topic topic;
    private final long[] startOffsets;
    private final long[] nextOffsets;
    private final Map<Integer, BitSet> seen = new HashMap<>();

    /** A pass from these offsets. Another pass must account for the records before them. */
    Ledger(Topic topic, long[] startOffsets) {
        this.topic = topic;
        this.startOffsets = startOffsets;
        nextOffsets = startOffsets.clone();
    }

    long nextOffset(int partition) {
        return nextOffsets[partition];
    }

    /** Enters a record, or a batch of `count` records that has one number. */
    void enter(int partition, long offset, int count, int producer, int number) {
        if (offset != nextOffsets[partition]) {
            String text = "%s has offset %d instead of %d";
            Run.problem("gap", text, topic.partition(partition), offset, nextOffsets[partition]);
        }
        nextOffsets[partition] = offset + count;
        var numbers = numbers(partition, producer);
        if (number < numbers.length()) {
            String kind = numbers.get(number) ? "duplicated" : "reordered";
            String text = "record %d of producer %d, at offset %d of %s";
            Run.problem(kind, text, number, producer, offset, topic.partition(partition));
        }
        numbers.set(number);
    }

    /** After the pass, allows a record to be missing because it was never acknowledged. */
    void excuse(int partition, int producer, int number) {
        numbers(partition, producer).set(number);
    }

    /** Checks that the pass has seen exactly the records that a producer has sent. */
    void expect(int partition, int producer, int sent) {
        var numbers = numbers(partition, producer);
        int first = startOffsets[partition] == 0 ? 0 : Math.max(0, numbers.nextSetBit(0));
        var name = topic.partition(partition);
        for (int at = numbers.nextClearBit(first); at < sent; at = numbers.nextClearBit(at + 1)) {
            Run.problem("lost", "record %d of producer %d in %s", at, producer, name);
        }
        if (numbers.length() > sent) {
            Run.problem("unacknowledged", "record %d of producer %d in %s", sent, producer, name);
        }
    }

    private BitSet numbers(int partition, int producer) {
        return seen.computeIfAbsent(producer * topic.partitions() + partition, it -> new BitSet());
    }
}

/** How many records or requests each client may have sent so far. */
class Allowance {
    private volatile int count;
    private boolean isFinal;

    int count() {
        return count;
    }

    synchronized void raiseTo(int wanted) {
        if (wanted > count) {
            count = wanted;
            notifyAll();
        }
    }

    synchronized void close() {
        isFinal = true;
        notifyAll();
    }

    /** Waits until the one with this number may be sent. Returns false if it never will. */
    boolean admits(int number) throws InterruptedException {
        if (number >= count) {
            synchronized (this) {
                while (number >= count && !isFinal) {
                    wait();
                }
            }
        }
        return number < count;
    }
}

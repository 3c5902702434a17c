import org.apache.zookeeper.ZooKeeper;

/** Sets a node of ZooKeeper: SetNode ADDRESS PATH VALUE. ZooKeeper's own shell needs a jar that Kafka 2.3 lacks. */
public class SetNode {
    public static void main(String[] args) throws Exception {
        ZooKeeper client = new ZooKeeper(args[0], 60_000, event -> {});
        client.setData(args[1], args[2].getBytes("UTF-8"), -1);
        client.close();
    }
}

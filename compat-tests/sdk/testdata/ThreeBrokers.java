import io.github.kbroker.Kbroker;
import io.github.kbroker.KbrokerOptions;
import java.util.List;

/** The program for checkUnderExec. */
class ThreeBrokers {
  public static void main(String[] args) throws Exception {
    KbrokerOptions withFlags = KbrokerOptions.of("c").withFlags("--set=num.partitions=7")
        .withSetup(System.getenv("SETUP"));
    for (Kbroker kafka : List.of(Kbroker.start(withFlags), Kbroker.start("a:2"), Kbroker.start("b"))) {
      kafka.clean();
      System.out.println(kafka.url());
    }
    System.out.println(System.getenv("KBROKER_URL"));
    System.in.read();
  }
}

// The unmodified mqadmin of any version, many commands in one JVM. It first answers with the names of its commands.
// Then it runs each line of the standard input, a name server and arguments separated by tabs, and answers with the
// output. An answer is one line: "answer " and the text in Base64.
import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.reflect.Field;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.Base64;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.stream.Collectors;
import org.apache.rocketmq.tools.command.MQAdminStartup;
import org.apache.rocketmq.tools.command.SubCommand;

public class Admin {
    private static final PrintStream HARNESS = System.out;
    private static final ByteArrayOutputStream OUTPUT = new ByteArrayOutputStream();

    public static void main(String[] unused) throws Exception {
        BlockingQueue<String> lines = new LinkedBlockingQueue<>();
        Thread reader = new Thread(() -> read(lines));
        reader.setDaemon(true);
        reader.start();
        System.setOut(new PrintStream(OUTPUT, true, StandardCharsets.UTF_8));
        System.setErr(System.out);
        // The tool exits if it cannot parse its arguments.
        Runtime.getRuntime().addShutdownHook(new Thread(() -> HARNESS.print(output())));
        MQAdminStartup.initCommand();
        List<SubCommand> commands = commands();
        answer(commands.stream().map(SubCommand::commandName).collect(Collectors.joining(" ")));
        while (true) {
            String[] fields = lines.take().split("\t", -1);
            System.setProperty("rocketmq.namesrv.addr", fields[0]); // as the option -n does
            commands.clear(); // the tool adds new ones each time, so that none keeps a client
            answer(run(Arrays.copyOfRange(fields, 1, fields.length)));
        }
    }

    // The JVM ends with its input, also while a command hangs.
    private static void read(BlockingQueue<String> lines) {
        try (BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8))) {
            input.lines().forEach(lines::add);
        } catch (IOException e) {
            e.printStackTrace(HARNESS);
        } finally {
            Runtime.getRuntime().halt(0);
        }
    }

    // The tool's only list, whose name depends on the version.
    @SuppressWarnings("unchecked")
    private static List<SubCommand> commands() throws IllegalAccessException {
        Field list = Arrays.stream(MQAdminStartup.class.getDeclaredFields()).filter(f -> f.getType() == List.class).findAny().orElseThrow();
        list.setAccessible(true);
        return (List<SubCommand>) list.get(null);
    }

    private static String run(String[] args) throws InterruptedException {
        OUTPUT.reset();
        Thread command = new Thread(() -> MQAdminStartup.main(args));
        command.start();
        // clusterRT repeats for ever: its first round is the heading and one line.
        while (command.isAlive() && !(args[0].equals("clusterRT") && output().chars().filter(c -> c == '\n').count() > 1)) command.join(20);
        String text = output();
        command.interrupt();
        command.join();
        return text;
    }

    private static String output() {
        return OUTPUT.toString(StandardCharsets.UTF_8);
    }

    private static void answer(String text) {
        HARNESS.println("answer " + Base64.getEncoder().encodeToString(text.getBytes(StandardCharsets.UTF_8)));
    }
}

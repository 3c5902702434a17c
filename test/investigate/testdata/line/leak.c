/* leak BOOTSTRAP creates an idempotent producer every two seconds. It declares what it uses, to need no headers. */
#include <stdio.h>
#include <unistd.h>

void *rd_kafka_conf_new(void);
int rd_kafka_conf_set(void *conf, const char *name, const char *value, char *error, size_t size);
void *rd_kafka_new(int type, void *conf, char *error, size_t size);
void rd_kafka_destroy(void *client);

int main(int argc, char **argv) {
  char error[256] = "usage: leak BOOTSTRAP";
  while (argc == 2) {
    void *conf = rd_kafka_conf_new();
    if (rd_kafka_conf_set(conf, "bootstrap.servers", argv[1], error, sizeof error) ||
        rd_kafka_conf_set(conf, "enable.idempotence", "true", error, sizeof error) ||
        rd_kafka_conf_set(conf, "debug", "eos", error, sizeof error))
      break;
    void *producer = rd_kafka_new(0, conf, error, sizeof error); /* LEAK */
    if (!producer)
      break;
    sleep(2);
    rd_kafka_destroy(producer);
  }
  fprintf(stderr, "%s\n", error);
  return 1;
}

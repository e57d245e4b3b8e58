"""Replaces the containers of RedisVL's tests with the server that integration/suites has started."""


class DockerCompose:
    def __init__(self, context: str, compose_file_name: str, pull: bool) -> None:
        pass

    def start(self) -> None:
        pass

    def stop(self) -> None:
        pass

    def get_service_host_and_port(self, service: str, port: int) -> tuple[str, int]:
        return "127.0.0.1", port

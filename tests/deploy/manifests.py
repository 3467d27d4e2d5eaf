"""Reads the files in deploy/ and derives the process that each of them would start."""
import json
import re
import shlex
from dataclasses import dataclass, field
from pathlib import Path

import yaml

DEPLOY = Path(__file__).resolve().parents[2] / "deploy"


@dataclass
class Workload:
    hostname: str
    command: list
    environment: dict
    volume: str
    directory: str
    uid: int
    probes: dict = field(default_factory=dict)  # commands; {address} is the host's address
    files: dict = field(default_factory=dict)  # contents by path under /etc


def unit():
    return dict(re.findall(r"^(\w+)=(.*)$", (DEPLOY / "capstan.service").read_text(), re.M))


def service(mode, member=None):
    """Returns the unit with the sample configuration, edited as its comments describe."""
    config = (DEPLOY / "server.toml").read_text().replace('mode = "cp"', f'mode = "{mode}"')
    if member:
        config = config.replace('name = "n1"', f'name = "{member}"').replace("#join", "join")
        config = config.replace('listen = "127.0.0.1', 'listen = "0.0.0.0')
    settings = unit()
    return Workload(
        hostname=member or "n1", command=shlex.split(settings["ExecStart"]), environment={},
        volume="/var/lib/" + settings["StateDirectory"], directory=settings["WorkingDirectory"],
        uid=999, files={"capstan/server.toml": config})


def image(hostname, environment, arguments=None):
    """Returns a container of the Dockerfile's last stage."""
    stage = (DEPLOY / "Dockerfile").read_text().replace("\\\n", "").split("\nFROM ")[-1]
    lines = re.findall(r"^([A-Z]+) (.*)$", stage, re.M)
    defaults = dict(
        pair.split("=", 1) for name, text in lines if name == "ENV" for pair in shlex.split(text))
    last = dict(lines)
    return Workload(
        hostname=hostname,
        command=json.loads(last["ENTRYPOINT"]) + (arguments or json.loads(last["CMD"])),
        environment=defaults | environment, volume=last["VOLUME"], directory=last["WORKDIR"],
        uid=int(last["USER"].split(":")[0]),
        probes={"liveness": json.loads(last["HEALTHCHECK"].split("CMD", 1)[1])})


def compose(variables):
    text = re.sub(r"\$\{(\w+):-(\w+)\}", lambda match: variables.get(match[1], match[2]),
                  (DEPLOY / "compose.yaml").read_text())
    for name, spec in yaml.safe_load(text)["services"].items():
        workload = image(name, spec["environment"], spec["command"])
        workload.volume = spec["volumes"][0].split(":")[1]
        workload.probes["readiness"] = spec["healthcheck"]["test"][1:]
        yield workload


def kubernetes(kind, name="capstan"):
    objects = yaml.safe_load_all((DEPLOY / "kubernetes.yaml").read_text())
    return next(o["spec"] for o in objects if (o["kind"], o["metadata"]["name"]) == (kind, name))


def pods(mode):
    spec = kubernetes("StatefulSet")
    return [pod(spec, f"capstan-{index}", mode) for index in range(spec["replicas"])]


def pod(stateful_set, name, mode, namespace="staging"):
    spec = stateful_set["template"]["spec"]
    container, = spec["containers"]
    fields = {"metadata.name": name, "metadata.namespace": namespace}
    environment = {}

    def expand(text):
        return re.sub(r"\$\((\w+)\)", lambda match: environment[match[1]], text)

    for variable in container["env"]:
        if variable["name"] == "CAPSTAN_MODE":
            value = mode
        elif "valueFrom" in variable:
            value = fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
        else:
            value = expand(variable["value"])
        environment[variable["name"]] = value

    workload = image(f"{name}.{stateful_set['serviceName']}.{namespace}.svc", environment,
                     [expand(argument) for argument in container["args"]])
    workload.uid = spec["securityContext"]["runAsUser"]
    workload.volume = container["volumeMounts"][0]["mountPath"]
    ports = {port["name"]: port["containerPort"] for port in container["ports"]}
    for kind in ("startup", "liveness", "readiness"):
        get = container[kind + "Probe"]["httpGet"]
        url = f"http://{{address}}:{ports[get['port']]}{get['path']}"
        workload.probes[kind] = ["curl", "-fsS", url]
    return workload

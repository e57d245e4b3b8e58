"""Embeds WordNet's noun glosses with all-MiniLM-L6-v2, for BenchmarkSearchEmbeddings.

Usage: embed.py DATA_NOUN OUTPUT. The output has 384 little-endian float32 values for each text. scripts/soak.sh embeddings runs it.
"""

import random
import sys
from pathlib import Path

import numpy as np
import onnxruntime
from huggingface_hub import hf_hub_download
from tokenizers import Tokenizer

MODEL = "Xenova/all-MiniLM-L6-v2"  # the ONNX export of sentence-transformers/all-MiniLM-L6-v2
TEXTS = 30_200
BATCH = 32


def read_glosses(path: Path) -> list[str]:
    lines = path.read_text(encoding="utf-8").splitlines()
    glosses = sorted({line.partition(" | ")[2].strip() for line in lines if " | " in line})
    return random.Random(1).sample(glosses, TEXTS)


def embed(texts: list[str]) -> np.ndarray:
    tokenizer = Tokenizer.from_file(hf_hub_download(MODEL, "tokenizer.json"))
    tokenizer.enable_padding()
    session = onnxruntime.InferenceSession(hf_hub_download(MODEL, "onnx/model.onnx"))
    vectors = np.zeros((len(texts), 384), dtype="<f4")
    order = sorted(range(len(texts)), key=lambda i: len(texts[i]))  # similar lengths need little padding
    for first in range(0, len(texts), BATCH):
        batch = order[first : first + BATCH]
        encoded = tokenizer.encode_batch([texts[i] for i in batch])
        ids = np.array([e.ids for e in encoded])
        mask = np.array([e.attention_mask for e in encoded])
        tokens = session.run(None, {"input_ids": ids, "attention_mask": mask, "token_type_ids": np.zeros_like(ids)})[0]
        sums = (tokens * mask[:, :, None]).sum(axis=1)
        vectors[batch] = sums / np.linalg.norm(sums, axis=1, keepdims=True)
    return vectors


if __name__ == "__main__":
    embed(read_glosses(Path(sys.argv[1]))).tofile(sys.argv[2])

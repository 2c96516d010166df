"""A Streamlit page. Its uploads and its images exist only in the process that has the session."""

import hashlib
import socket

import streamlit

streamlit.title(f"Notebook on {socket.gethostname()}")
if upload := streamlit.file_uploader("Picture"):
    streamlit.text(f"received {hashlib.sha256(upload.getvalue()).hexdigest()}")
    streamlit.image(upload.getvalue(), width=320)
